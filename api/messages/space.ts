import type { FilesystemSpace } from "../space.ts";

/** The kubelet starts no pod below its threshold, not even the database in which the owner wants to drop a table. */
export const LOWER_EVICTION_HINT =
  "to run pods again without deleting data, set node.kubelet.eviction.disk to 1% and apply the document";

/** Checks whether the kubelet evicts pods because of a threshold that the document can still lower. */
export const canLowerEvictionThreshold = ({ sizeBytes, availableBytes, evictionBytes = 0 }: FilesystemSpace): boolean =>
  availableBytes < evictionBytes && evictionBytes > sizeBytes / 100;
