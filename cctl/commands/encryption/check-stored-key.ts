/** Warns about an encrypted node that the keys in this store could not unlock. */
import { appError } from "../../../lib/core/app-error.ts";
import { digestRecoveryKey } from "../../../luks/system/recovery-key.ts";
import type { CctlContext } from "../../cli/context.ts";
import type { NodeStatusResult } from "../../nodes/query-nodes.ts";
import { readStoredRecoveryKeys, warnAboutError } from "../../actions/stored-recovery-keys.ts";
import { nodeNameOrAddress } from "../../store/pins.ts";
import { recoveryKeyDirectory } from "../../store/recovery-keys.ts";

export async function warnIfRecoveryKeyNotStored(
  context: CctlContext,
  { name, pinned, status }: NodeStatusResult,
): Promise<void> {
  const encryption = status.ok ? status.value.node.encryption : undefined;
  // The status itself reports a node that has no key at all.
  if (pinned === undefined || encryption === undefined || encryption.recoveryKey === "missing") return;
  const digest = encryption.recoveryKeyDigest;
  const stored = await readStoredRecoveryKeys(context, pinned);
  // Without a digest, any of the node's stored keys may be the current one.
  if (stored.some(({ key }) => digest === undefined || digestRecoveryKey(key) === digest)) return;
  const outdated = stored.length === 0 ? "" : ", which has only other keys for it";
  const message = `the current recovery key of ${name} is not in ${recoveryKeyDirectory(context)}${outdated}`;
  const hint = `copy its file from the store that has it, or replace the key with \`cctl luks recovery-system ${nodeNameOrAddress({ ...pinned, name })}\``;
  warnAboutError(context, appError("no-key", message, { hint }));
}
