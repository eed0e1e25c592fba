/** Gives a node's TPM-bound volumes their recovery keys. Each key is saved in the store first, and is never printed. */
import type { Document } from "../../config/document.ts";
import { type AppError, appError, hasErrorCode } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { generateRecoveryKey } from "../../luks/system/recovery-key.ts";
import type { CctlContext } from "../cli/context.ts";
import type { NodeClient } from "../client/client.ts";
import { escapeControlChars } from "../output/printable.ts";
import { saveRecoveryKey } from "../store/recovery-keys.ts";
import { retireKeysOrWarn } from "./recovery-key.ts";
import { readStoredRecoveryKeys, warnAboutError } from "./stored-recovery-keys.ts";

export const formatVolumeKeyNotice = (nodeName: string, volume: string, path: string): string =>
  `${escapeControlChars(`saved the recovery key of volume ${volume} on ${nodeName}: ${path}`)}\n` +
  "KEEP A COPY OF THIS FILE AWAY FROM THIS MACHINE. Without it, nobody can unlock the volume if the TPM refuses.\n";

/**
 * Returns the names of the volumes that got a key. A failure is only a warning, because it must not stop the command
 * that may be repairing the node. The node stays degraded until the volume has its key.
 */
export async function addVolumeRecoveryKeys(
  context: CctlContext,
  client: NodeClient,
  { luks }: Document,
): Promise<readonly string[]> {
  const names = luks.flatMap(({ name, unlock }) => (unlock === "tpm2" ? name : []));
  if (names.length === 0) return [];
  const status = await client.get("/v1/node");
  // A status may omit a volume that is new or slow to read, so only a reported key counts.
  const reports = (status.ok ? status.value.json.storage.volumes : undefined) ?? [];
  const added: string[] = [];
  for (const name of names.filter((one) => !reports.some((each) => each.name === one && each.hasRecoveryKey))) {
    const sent = await sendVolumeKey(context, client, name);
    if (sent.ok && sent.value) added.push(name);
    if (sent.ok) continue;
    const hint = `run \`cctl luks recovery ${client.name} ${name}\` while the volume still unlocks`;
    const message = `volume ${name} on ${client.name} did not get a recovery key`;
    warnAboutError(context, appError(sent.error.code, message, { cause: sent.error, hint }));
  }
  return added;
}

/** Returns false if the volume needs no key. A retry sends the same key, which may have arrived the first time. */
async function sendVolumeKey(
  context: CctlContext,
  client: NodeClient,
  volume: string,
): Promise<Result<boolean, AppError>> {
  const owner = { ...client.pin, volume };
  const [earlier] = await readStoredRecoveryKeys(context, owner);
  const stored = earlier ? ok(earlier) : await saveRecoveryKey(context, owner, generateRecoveryKey(context.random));
  if (!stored.ok) return stored;
  const sent = await client.post(`/v1/luks/${encodeURIComponent(volume)}/recovery` as const, {
    recoveryKey: stored.value.key.reveal(),
  });
  if (sent.ok) {
    context.io.err(formatVolumeKeyNotice(client.name, volume, stored.value.path));
    return ok(true);
  }
  const isNeedless = hasErrorCode(sent.error, "has-recovery-key", "unknown-volume");
  if (earlier === undefined && (isNeedless || sent.error.code === "too-old"))
    await retireKeysOrWarn(context, [stored.value]);
  return isNeedless ? ok(false) : sent;
}
