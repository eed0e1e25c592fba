/** Controllers from before a restore: the greeting that makes them stand down, and the operator's word against it. */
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
    run: overrule,
  },
];

/** Its caller is a node, which has no operator's certificate. One refusal for all, so that a stranger learns nothing. */
export async function greeting({ standDown }: ApiServices, asked: Asked, wire: Wire): Promise<Reply<"greet">> {
  const body = await readJsonBody(asked, wire, GREETING_BYTES);
  if (!body.ok) return body.error;
  const answer = await standDown?.answer(body.value);
  return answer === undefined ? problem(401, "not authorised", { reason: "not-greeted" }) : json(200, answer);
}

async function overrule({ services, requester }: RouteContext): Promise<Reply<"overruleRestore">> {
  if (services.standDown === undefined) return problem(409, "this is no node in service", { reason: "not-stood-down" });
  const done = await services.standDown.overrule(nameOf(requester));
  if (done.ok) return json(202, { starting: true });
  const reason = done.error.code;
  return problem(["not-stood-down", "busy"].includes(reason) ? 409 : 503, sentence(done.error), { reason });
}
