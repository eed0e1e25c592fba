/** The API of a locked node. It tells an admin why the node is locked, accepts the recovery key, and does nothing else. */
import { Hono, type HonoRequest } from "hono";
import { z } from "zod";

import { type LockedNodeAnswer, UNLOCK_PATH, type UnlockSystemRequest } from "../../../api/encryption.ts";
import { formatError, formatErrorOnOneLine } from "../../../lib/core/app-error.ts";
import type { Host } from "../../../lib/core/ports.ts";
import { type Result, err, ok } from "../../../lib/core/result.ts";
import type { SystemVolumeDevices } from "../../../luks/system/model.ts";
import { parseRecoveryKey } from "../../../luks/system/recovery-key.ts";
import { type UnlockOptions, resumeBoot, unlockSystem } from "../../encryption/unlock.ts";
import { readJsonBody, validateBody } from "../body.ts";
import type { ApiCallerIdentity } from "../caller.ts";
import { parseDryRunForRoute, parseDryRunParameter } from "../dry-run.ts";
import { type RequestContext, logExceptionAs500 } from "../http-server.ts";
import { type ErrorResponse, formatErrorForResponse, jsonResponse, problem } from "../problem.ts";
import { type HttpResponse, toFetchResponse } from "../response.ts";
import { MAX_SMALL_BODY_BYTES } from "../route.ts";

export interface LockedNode {
  readonly host: Host;
  readonly devices: SystemVolumeDevices;
  readonly description: LockedNodeAnswer;
  readonly emit: (text: string) => void;
}

const unlockRequestSchema = z.strictObject({ recoveryKey: z.string(), bindToTpm: z.boolean() });

const LOCKED_RESPONSE = problem(503, "this node is locked; run `cctl luks unlock-system NODE`", { reason: "locked" });
const BUSY_RESPONSE = problem(409, "another unlock request is in progress; try again when it has finished", {
  reason: "busy",
});

export function createLockedApi(node: LockedNode): Hono<{ readonly Bindings: RequestContext }> {
  const { host, devices, description, emit } = node;
  let isUnlocking = false;

  async function resumeAfterResponse(requestEnded: AbortSignal): Promise<void> {
    if (!requestEnded.aborted) await new Promise((resolve) => requestEnded.addEventListener("abort", resolve));
    const resumed = await resumeBoot(host);
    if (!resumed.ok) emit(formatError(resumed.error));
  }

  async function unlock(options: UnlockOptions, context: RequestContext): Promise<HttpResponse> {
    if (isUnlocking) return BUSY_RESPONSE;
    isUnlocking = true;
    const unlocked = await unlockSystem(host, devices, options).finally(() => (isUnlocking = false));
    const client = describeClient(context);
    if (!unlocked.ok) {
      const { error } = unlocked;
      emit(`${client} failed to unlock the node: ${formatErrorOnOneLine(error)}`);
      return problem(error.code === "wrong-key" ? 400 : 503, formatErrorForResponse(error), { reason: error.code });
    }
    emit(`${client} unlocked the node`);
    // Resuming the boot ends this process, so the response must be sent first.
    resumeAfterResponse(context.signal()).catch(logExceptionAs500);
    return jsonResponse(200, unlocked.value);
  }

  const app = new Hono<{ readonly Bindings: RequestContext }>();
  app.use(UNLOCK_PATH, async (c, next) => {
    const refusal = refuseUnlessAdmin(c.env.caller);
    return refusal === undefined ? next() : toFetchResponse(refusal);
  });
  app.get(UNLOCK_PATH, () => toFetchResponse(jsonResponse(200, description)));
  app.post(UNLOCK_PATH, async (c) => {
    const options = await readUnlockRequest(c.req, c.env);
    return toFetchResponse(options.ok ? await unlock(options.value, c.env) : options.error);
  });
  app.notFound(() => toFetchResponse(LOCKED_RESPONSE));
  app.onError((thrown) => toFetchResponse(logExceptionAs500(thrown)));
  return app;
}

function refuseUnlessAdmin(caller: ApiCallerIdentity): ErrorResponse | undefined {
  if (caller.kind === "refused")
    return problem(401, formatErrorForResponse(caller.error), { reason: caller.error.code });
  if (caller.kind === "operator" && caller.role === "admin") return undefined;
  const actual = caller.kind === "operator" ? `the role ${caller.role}` : "no role";
  return problem(403, `unlocking requires the role admin, but your certificate has ${actual}`, { reason: "role" });
}

async function readUnlockRequest(
  request: HonoRequest,
  context: RequestContext,
): Promise<Result<UnlockOptions, ErrorResponse>> {
  const requestedDryRun = parseDryRunParameter(new URL(request.url).searchParams);
  const isDryRun = parseDryRunForRoute({ method: "POST", path: UNLOCK_PATH }, requestedDryRun);
  if (!isDryRun.ok) return isDryRun;
  const json = await readJsonBody(request, context, MAX_SMALL_BODY_BYTES);
  const body = json.ok ? validateBody(unlockRequestSchema, json.value) : json;
  if (!body.ok) return body;
  const { recoveryKey, bindToTpm } = body.value as UnlockSystemRequest;
  const key = parseRecoveryKey(recoveryKey);
  return key.ok
    ? ok({ key: key.value, via: "network", bindToTpm })
    : err(problem(400, formatErrorForResponse(key.error), { reason: key.error.code }));
}

const describeClient = ({ caller, address }: RequestContext): string =>
  caller.kind === "operator" && caller.requester.kind === "operator"
    ? `${JSON.stringify(caller.requester.name)} at ${address}`
    : address;
