import { sha256Of } from "../lib/core/sha256.ts";

const limits = { ext4: 16, xfs: 12 } as const;

/**
 * Returns the label `corium-NAME` if it fits (16 bytes for ext4, 12 for xfs). A longer label is truncated and ends in
 * five characters of a digest, so that `data-a` and `data-b` stay distinct.
 */
export function buildFilesystemLabel(name: string, filesystem: "ext4" | "xfs"): string {
  const label = `corium-${name}`;
  const limit = limits[filesystem];
  if (label.length <= limit) return label;
  const digest = BigInt(`0x${sha256Of(name)}`).toString(36);
  return `${label.slice(0, limit - 5)}${digest.slice(-5)}`;
}
