/** Ways to say the same that no single field shows. */
import type { Document } from "../config/document.ts";
import { isSame } from "./canonical.ts";

/** The stand-in for tests adds to the version that it stands for. */
export const plainK0s = (version: string): string => version.replace(/-sim$/, "");

/** Whether the document names another k0s than runs. A document that the node has comes to that by an upgrade. */
export function namesOtherK0s({ kubernetes: { version } }: Document, k0sVersion: string): boolean {
  return version !== undefined && version !== plainK0s(k0sVersion);
}

/**
 * The proposal with the baseline's wording where both mean the same: the two system disks in the other order, and the
 * version of k0s that runs, written out or left out. Without `k0sVersion` nobody knows which one runs.
 */
export function wordedAs(running: Document, proposal: Document, k0sVersion: string | undefined): Document {
  const [old, next] = [running.install, proposal.install];
  const isSwapped =
    old !== undefined && next !== undefined && isSame(old.disk, next.mirror) && isSame(old.mirror, next.disk);
  const isRunning = k0sVersion !== undefined && ![running, proposal].some((one) => namesOtherK0s(one, k0sVersion));
  return {
    ...proposal,
    ...(isSwapped ? { install: { ...old, wipe: next.wipe } } : {}),
    ...(isRunning ? { kubernetes: running.kubernetes } : {}),
  };
}
