/** Declares the flag with which the operator gives up the copy that precedes a change or the erasure of a volume. */
import type { FlagSpec } from "../../lib/core/arguments.ts";

export const NO_BACKUP_FLAG: FlagSpec = {
  name: "no-backup",
  help: "Do not copy volumes before they are changed or erased",
};
