/** Ways to say the same that no single field shows. */
import type { Document } from "../config/document.ts";
import { isSame } from "./canonical.ts";

/**
 * The proposal with the baseline's wording where both mean the same: the two system disks in the other order, and the
 * version of k0s that runs, written out or left out. Without `k0sVersion` nobody knows which one runs.
 */
export function wordedAs(running: Document, proposal: Document, k0sVersion: string | undefined): Document {
  const [old, next] = [running.install, proposal.install];
  const isSwapped =
    old !== undefined && next !== undefined && isSame(old.disk, next.mirror) && isSame(old.mirror, next.disk);
  const version = k0sVersion?.replace(/-sim$/, "");
  const isRunning = version !== undefined && (proposal.kubernetes.version ?? version) === version;
  return {
    ...proposal,
    ...(isSwapped ? { install: { ...old, wipe: next.wipe } } : {}),
    ...(isRunning ? { kubernetes: running.kubernetes } : {}),
  };
}
