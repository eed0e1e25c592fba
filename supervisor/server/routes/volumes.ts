import { z } from "zod";
import type { ErrorCode } from "../../../lib/core/error-code.ts";
import type { AppError } from "../../../lib/core/app-error.ts";
import type { RecordedLuksVolume } from "../../../luks/model.ts";
import { parseRecoveryKey } from "../../../luks/system/recovery-key.ts";
import { Secret } from "../../../lib/core/secret.ts";
import type { RecoveryAnswer, UnlockAnswer } from "../../../api/wire.ts";
import { runApiChangeExclusively } from "../one-at-a-time.ts";
import { jsonResponse, problem, ErrorResponse, formatErrorForResponse } from "../problem.ts";
import type { RouteResult } from "../reply.ts";
import type { Route, RouteContext } from "../route.ts";
import { MAX_SMALL_BODY_BYTES, defineRouteWithBody } from "../route.ts";

const recoverySchema = z.strictObject({
  replace: z.boolean().optional().meta({ description: "invalidate the volume's existing recovery keys" }),
  recoveryKey: z.string().optional().meta({
    description: "the first recovery key of a TPM volume, which the client has generated and stored",
  }),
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
    summary: "Add a recovery key to an encrypted volume; the node keeps no copy of the key",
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
  const given = body.recoveryKey === undefined ? undefined : parseRecoveryKey(body.recoveryKey);
  if (given?.ok === false) return problem(400, formatErrorForResponse(given.error), { reason: given.error.code });
  if (given !== undefined && (body.replace === true || volume.unlock !== "tpm2"))
    return problem(400, "recoveryKey is only for the first key of a TPM volume", { reason: "not-together" });
  const minted = await runApiChangeExclusively(services, async () => {
    if (given === undefined) return services.volumes.recovery(volume, body.replace === true);
    const added = await services.volumes.addRecoveryKey(volume, given.value);
    return added.ok ? given : added;
  });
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
