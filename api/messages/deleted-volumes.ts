/** Describes the data of a deleted claim, in the same words in events, lists and plans. */
import { formatSize } from "../../lib/core/size.ts";
import type { DeletedVolume } from "../volume-backup.ts";

export const formatDeletedVolume = ({ name, deletedAt }: Pick<DeletedVolume, "name" | "deletedAt">): string =>
  `the data of volume claim ${name}, deleted at ${deletedAt}`;

export function describeDeletedVolume(volume: DeletedVolume): string {
  const { id, name, path, sizeBytes, remainingHours: hours } = volume;
  const size = sizeBytes === undefined ? "" : ` (${formatSize(sizeBytes)})`;
  const time = hours > 48 ? `${Math.round(hours / 24)} more days` : `${hours} h more`;
  const restore = `cctl volume restore NODE ${name} --snapshot ${id} --stop-pods`;
  return `${formatDeletedVolume(volume)}${size}, is kept for ${time} unless space runs low; to bring it back, create the claim again on this node and run \`${restore}\`; to erase it, run \`cctl disk delete NODE ${path}\``;
}
