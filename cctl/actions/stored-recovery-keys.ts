/** Reads a node's recovery keys from the store. A key that cannot be used is a warning, because another may work. */
import { type AppError, formatError } from "../../lib/core/app-error.ts";
import type { CctlContext } from "../cli/context.ts";
import { escapeControlChars } from "../output/printable.ts";
import { type RecoveryKeyOwner, type StoredRecoveryKey, listRecoveryKeys } from "../store/recovery-keys.ts";

/** Returns the node's keys that may be valid, newest first, and warns about files that cannot be used. */
export async function readStoredRecoveryKeys(
  context: CctlContext,
  node: RecoveryKeyOwner,
): Promise<readonly StoredRecoveryKey[]> {
  const { keys, problems } = await listRecoveryKeys(context, node);
  for (const problem of problems) warnAboutError(context, problem);
  return keys;
}

export const warnAboutError = ({ io }: CctlContext, error: AppError): void =>
  io.err(`cctl: warning: ${escapeControlChars(formatError(error), "line-feeds")}\n`);
