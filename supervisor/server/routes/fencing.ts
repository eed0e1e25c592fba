/**
 * Routes for controllers whose data predates a restore: the peer message that fences them, and the operator's request
 * to unfence one.
 */
import type { HonoRequest } from "hono";
import { formatErrorOnOneLine } from "../../../lib/core/app-error.ts";
import { describeRequester } from "../../../state/requester.ts";
import { MAX_PEER_MESSAGE_BYTES } from "../../restore/peer-message.ts";
import { recordUnfencing } from "../../volume-backup/record-unfencing.ts";
import { readJsonBody } from "../body.ts";
import type { RequestContext } from "../http-server.ts";
import { jsonResponse, problem, formatErrorForResponse } from "../problem.ts";
import type { RouteResult } from "../reply.ts";
import type { Route, RouteContext } from "../route.ts";
import type { ApiServices } from "../services.ts";

const RECORD_TIMEOUT_MS = 30_000;

export const UNFENCE_CONTROLLER_ROUTES: readonly Route[] = [
  {
    id: "overruleRestore",
    method: "POST",
    path: "/v1/restore/overrule",
    role: "admin",
    summary:
      "Unfence a controller that was fenced by a restore on another node, and start k0s with its pre-restore data",
    run: handleUnfence,
  },
];

/**
 * Handles a restore check from another node, which has no operator certificate. Every failure gets the same response,
 * so that an unknown caller learns nothing.
 */
export async function handleRestorePeerCheck(
  { standDown }: ApiServices,
  request: HonoRequest,
  requestContext: RequestContext,
): Promise<RouteResult<"greet">> {
  const body = await readJsonBody(request, requestContext, MAX_PEER_MESSAGE_BYTES);
  if (!body.ok) return body.error;
  const reply = await standDown?.answer(body.value);
  return reply === undefined ? problem(401, "not authorized", { reason: "not-greeted" }) : jsonResponse(200, reply);
}

async function handleUnfence({ services, requester }: RouteContext): Promise<RouteResult<"overruleRestore">> {
  if (services.standDown === undefined)
    return problem(409, "this node is not in service, so it is not fenced", { reason: "not-stood-down" });
  let notRecorded: string | undefined;
  // A site without its uplink must still get its cluster back, so a failure here does not keep the fence.
  const result = await services.standDown.overrule(describeRequester(requester), async () => {
    if (services.repositories === undefined) return;
    const signal = AbortSignal.timeout(RECORD_TIMEOUT_MS);
    const { host, state, paths } = services;
    const recorded = await recordUnfencing({ host, state, paths, ...services.repositories, signal });
    if (!recorded.ok) notRecorded = formatErrorOnOneLine(recorded.error);
  });
  if (result.ok) return jsonResponse(202, { starting: true, ...(notRecorded !== undefined && { notRecorded }) });
  const reason = result.error.code;
  return problem(["not-stood-down", "busy"].includes(reason) ? 409 : 503, formatErrorForResponse(result.error), {
    reason,
  });
}
