/**
 * Routes for controllers whose data predates a restore: the peer message that fences them, and the operator's request
 * to unfence one.
 */
import { nameOf } from "../../../state/requester.ts";
import { GREETING_BYTES } from "../../restore/greeting.ts";
import type { Asked } from "../asked.ts";
import { readJsonBody } from "../body.ts";
import type { Wire } from "../http-server.ts";
import { json, problem, sentence } from "../problem.ts";
import type { Reply } from "../reply.ts";
import type { Route, RouteContext } from "../route.ts";
import type { ApiServices } from "../services.ts";

export const FORMER_ROUTES: readonly Route[] = [
  {
    id: "overruleRestore",
    method: "POST",
    path: "/v1/restore/overrule",
    role: "admin",
    summary: "on a controller that stood down for a restore elsewhere: start k0s with its old data after all",
    run: handleUnfence,
  },
];

/**
 * Handles a restore check from another node, which has no operator certificate. Every failure gets the same response,
 * so that an unknown caller learns nothing.
 */
export async function greeting({ standDown }: ApiServices, request: Asked, wire: Wire): Promise<Reply<"greet">> {
  const body = await readJsonBody(request, wire, GREETING_BYTES);
  if (!body.ok) return body.error;
  const reply = await standDown?.answer(body.value);
  return reply === undefined ? problem(401, "not authorised", { reason: "not-greeted" }) : json(200, reply);
}

async function handleUnfence({ services, requester }: RouteContext): Promise<Reply<"overruleRestore">> {
  if (services.standDown === undefined) return problem(409, "this is no node in service", { reason: "not-stood-down" });
  const result = await services.standDown.overrule(nameOf(requester));
  if (result.ok) return json(202, { starting: true });
  const reason = result.error.code;
  return problem(["not-stood-down", "busy"].includes(reason) ? 409 : 503, sentence(result.error), { reason });
}
