/** Keeps documents and secrets off an encrypted node whose owner could not unlock it if the TPM refused. */
import { type ErrorResponse, problem } from "./problem.ts";
import type { ApiServices } from "./services.ts";

/** A header that cannot be read does not block the request. The node's health reports it. */
export async function refuseIfRecoveryKeyMissing(
  { encryption }: Pick<ApiServices, "encryption">,
  hint = "run `cctl luks recovery-system NODE`, then try again",
): Promise<ErrorResponse | undefined> {
  const recoveryKey = await encryption?.recoveryKeyState();
  if (recoveryKey?.ok !== true || recoveryKey.value !== "missing") return undefined;
  const error = "this encrypted node has no recovery key, so it stores no document and no secrets";
  return problem(409, `${error}; ${hint}`, { reason: "recovery-key-missing" });
}
