import { z } from "zod";
import type { ErrorCode } from "../../../lib/core/error-code.ts";
import type { AppError } from "../../../lib/core/app-error.ts";
import type { RecordedLuksVolume } from "../../../luks/model.ts";
import { Secret } from "../../../lib/core/secret.ts";
import type { RecoveryAnswer, UnlockAnswer } from "../../../api/wire.ts";
import { runApiChangeExclusively } from "../one-at-a-time.ts";
import { jsonResponse, problem, ErrorResponse, formatErrorForResponse } from "../problem.ts";
import type { RouteResult } from "../reply.ts";
import type { Route, RouteContext } from "../route.ts";
import { MAX_SMALL_BODY_BYTES, defineRouteWithBody } from "../route.ts";

const recoverySchema = z.strictObject({
  replace: z.boolean().optional().meta({ description: "invalidate the volume's existing recovery keys" }),
});
const unlockSchema = z.strictObject({
  key: z.string().min(1).meta({ description: "a passphrase or a recovery key" }),
});

export const ENCRYPTED_VOLUME_ROUTES: readonly Route[] = [
  defineRouteWithBody({
    id: "createRecoveryKey",
    method: "POST",
    path: "/v1/luks/:name/recovery",
    role: "admin",
    summary: "Create a recovery key for an encrypted volume; the key appears only in this response and is never stored",
    refuses: { 404: "encrypted volume not found" },
    schema: recoverySchema,
    limitBytes: MAX_SMALL_BODY_BYTES,
    run: handleCreateRecoveryKey,
  }),
  defineRouteWithBody({
    id: "unlockVolume",
    method: "POST",
    path: "/v1/luks/:name/unlock",
    role: "operator",
    summary: "Unlock an encrypted volume, and start the mounts and services that depend on it",
    refuses: { 404: "encrypted volume not found" },
    schema: unlockSchema,
    limitBytes: MAX_SMALL_BODY_BYTES,
    run: handleUnlockVolume,
  }),
];

function findVolume({ services, params }: RouteContext): RecordedLuksVolume | ErrorResponse {
  const name = params["name"] ?? "";
  const volumes = services.volumes.known();
  const known = volumes.find((volume) => volume.name === name);
  if (known !== undefined) return known;
  const existing =
    volumes.length === 0
      ? "the node has no encrypted volumes"
      : `the node has ${volumes.map((volume) => volume.name).join(", ")}`;
  return problem(404, `encrypted volume '${name}' not found on this node; ${existing}`, { reason: "unknown-volume" });
}

/** These errors mean that the machine or the request must change before a retry can succeed. */
const CONFLICT_CODES: readonly ErrorCode[] = ["missing", "locked", "has-recovery-key", "already-open", "wrong-key"];

const toProblemResponse = (error: AppError): ErrorResponse =>
  problem(CONFLICT_CODES.includes(error.code) ? 409 : 503, formatErrorForResponse(error), { reason: error.code });

async function handleCreateRecoveryKey(
  context: RouteContext<z.output<typeof recoverySchema>>,
): Promise<RouteResult<"createRecoveryKey">> {
  const volume = findVolume(context);
  if (volume instanceof ErrorResponse) return volume;
  const { services, body } = context;
  const minted = await runApiChangeExclusively(services, () =>
    services.volumes.recovery(volume, body.replace === true),
  );
  if (!minted.ok) return toProblemResponse(minted.error);
  const response: RecoveryAnswer = { volume: volume.name, recoveryKey: minted.value.reveal() };
  return jsonResponse(200, response);
}

async function handleUnlockVolume(
  context: RouteContext<z.output<typeof unlockSchema>>,
): Promise<RouteResult<"unlockVolume">> {
  const volume = findVolume(context);
  if (volume instanceof ErrorResponse) return volume;
  const { services, body } = context;
  const key = new Secret(`luks[${volume.name}].key`, body.key.trim());
  const opened = await runApiChangeExclusively(services, () => services.volumes.unlock(volume, key));
  if (!opened.ok) return toProblemResponse(opened.error);
  const { isReboundToTpm, problems } = opened.value;
  const response: UnlockAnswer = {
    volume: volume.name,
    boundAnew: isReboundToTpm,
    problems: problems.map(formatErrorForResponse),
  };
  return jsonResponse(200, response);
}
