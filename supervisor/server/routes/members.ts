/**
 * The route that removes the etcd member of a controller whose join was interrupted. Such a member blocks itself and
 * every other controller from joining.
 */
import type { FreeMemberAnswer } from "../../../api/wire.ts";
import { onController } from "../controller.ts";
import { json, problem, sentence } from "../problem.ts";
import type { Reply } from "../reply.ts";
import type { Route, RouteContext } from "../route.ts";

export const MEMBER_ROUTES: readonly Route[] = [
  {
    id: "freeMember",
    method: "POST",
    path: "/v1/lifecycle/free-member",
    role: "operator",
    summary: "on a controller: let go of members of etcd that have begun to join and are not through; never of others",
    run: handleFreeMember,
  },
];

async function handleFreeMember({ services, note }: RouteContext): Promise<Reply<"freeMember">> {
  const controller = onController(services);
  if (!controller.ok) return controller.error;
  const freed = await services.halfMembers.free();
  if (!freed.ok) {
    return problem(freed.error.code === "joining" ? 409 : 503, sentence(freed.error), { reason: freed.error.code });
  }
  if (freed.value.length > 0) note(`let go of the unfinished join of ${freed.value.join(", ")}`);
  return json(200, { freed: freed.value } satisfies FreeMemberAnswer);
}
