/**
 * The route that removes the etcd member of a controller whose join was interrupted. Such a member blocks itself and
 * every other controller from joining.
 */
import type { FreeMemberAnswer } from "../../../api/wire.ts";
import { requireController } from "../controller.ts";
import { jsonResponse, problem, formatErrorForResponse } from "../problem.ts";
import type { RouteResult } from "../reply.ts";
import type { Route, RouteContext } from "../route.ts";

export const ETCD_JOIN_CLEANUP_ROUTES: readonly Route[] = [
  {
    id: "freeMember",
    method: "POST",
    path: "/v1/lifecycle/free-member",
    role: "operator",
    summary:
      "Remove etcd members that started joining but never finished; other members are not affected (controllers only)",
    run: handleFreeMember,
  },
];

async function handleFreeMember({ services, note }: RouteContext): Promise<RouteResult<"freeMember">> {
  const controller = requireController(services);
  if (!controller.ok) return controller.error;
  const freed = await services.unfinishedJoins.free();
  if (!freed.ok) {
    return problem(freed.error.code === "joining" ? 409 : 503, formatErrorForResponse(freed.error), {
      reason: freed.error.code,
    });
  }
  if (freed.value.length > 0) note(`removed etcd members that never finished joining: ${freed.value.join(", ")}`);
  return jsonResponse(200, { freed: freed.value } satisfies FreeMemberAnswer);
}
