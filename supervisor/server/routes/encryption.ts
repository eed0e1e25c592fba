/** The route that sets the recovery key of an encrypted system, before or after its installation. */
import { z } from "zod";
import type { AppError } from "../../../lib/core/app-error.ts";
import type { Secret } from "../../../lib/core/secret.ts";
import { parseRecoveryKey } from "../../../luks/system/recovery-key.ts";
import { holdRecoveryKey } from "../../encryption/recovery-key.ts";
import { isResetInProgress } from "../../node/reset-files.ts";
import { isProvisioning } from "../accept-document.ts";
import { runApiChangeExclusively } from "../one-at-a-time.ts";
import { type ErrorResponse, formatErrorForResponse, jsonResponse, problem } from "../problem.ts";
import type { RouteResult } from "../reply.ts";
import { MAX_SMALL_BODY_BYTES, type Route, type RouteContext, defineRouteWithBody } from "../route.ts";
import type { ApiServices } from "../services.ts";

const setRecoveryKeySchema = z.strictObject({
  recoveryKey: z.string().meta({ description: "the new key, which the client has generated and stored" }),
  currentKey: z
    .string()
    .optional()
    .meta({ description: "the key that is being replaced; needed only if the TPM does not unlock the partitions" }),
});

export const SYSTEM_ENCRYPTION_ROUTES: readonly Route[] = [
  defineRouteWithBody({
    id: "setRecoveryKey",
    method: "PUT",
    path: "/v1/encryption/recovery-key",
    role: "admin",
    summary: "Set the recovery key of the encrypted system partitions; a live system keeps it for the installation",
    schema: setRecoveryKeySchema,
    limitBytes: MAX_SMALL_BODY_BYTES,
    run: handleSetRecoveryKey,
  }),
];

const invalidKeyProblem = (field: string, error: AppError): ErrorResponse =>
  problem(400, `${field}: ${formatErrorForResponse(error)}`, { reason: error.code });

async function handleSetRecoveryKey({
  services,
  body,
}: RouteContext<z.output<typeof setRecoveryKeySchema>>): Promise<RouteResult<"setRecoveryKey">> {
  const key = parseRecoveryKey(body.recoveryKey);
  if (!key.ok) return invalidKeyProblem("recoveryKey", key.error);
  const currentKey = body.currentKey === undefined ? undefined : parseRecoveryKey(body.currentKey);
  if (currentKey?.ok === false) return invalidKeyProblem("currentKey", currentKey.error);
  return runApiChangeExclusively(services, () =>
    services.install === undefined ? enrollKey(services, key.value, currentKey?.value) : holdKey(services, key.value),
  );
}

async function holdKey(services: ApiServices, key: Secret): Promise<RouteResult<"setRecoveryKey">> {
  if (await isProvisioning(services)) {
    const error = "the installation is running; set the recovery key after the node has rebooted from its disk";
    return problem(409, error, { reason: "busy" });
  }
  const held = await holdRecoveryKey(services, key);
  if (!held.ok) return problem(503, formatErrorForResponse(held.error), { reason: "not-written" });
  return jsonResponse(200, { result: "held" });
}

async function enrollKey(
  { encryption, host, paths }: ApiServices,
  key: Secret,
  currentKey: Secret | undefined,
): Promise<RouteResult<"setRecoveryKey">> {
  if (encryption === undefined) {
    const error =
      "this node's system partitions are not encrypted, so they have no recovery key; to encrypt them, reinstall the node with install.encrypt";
    return problem(409, error, { reason: "not-encrypted" });
  }
  if (await isResetInProgress(host, paths))
    return problem(409, "the node is being reset; set the recovery key after it has rebooted", { reason: "busy" });
  const replaced = await encryption.replaceRecoveryKey(key, currentKey);
  if (replaced.ok) return jsonResponse(200, { result: "enrolled" });
  const { code } = replaced.error;
  const status = code === "locked" || code === "wrong-key" ? 409 : 503;
  return problem(status, formatErrorForResponse(replaced.error), { reason: code });
}
