import { isAtOrBelow } from "../lib/core/paths.ts";
import type { Document } from "./document.ts";

/** Returns the mount points of the document's data disks, RAID arrays and encrypted volumes. */
export const listDocumentMountPoints = ({
  disks = [],
  raid = [],
  luks = [],
}: Partial<Pick<Document, "disks" | "raid" | "luks">>): readonly string[] =>
  [...disks, ...raid, ...luks].flatMap(({ mountPoint }) => mountPoint ?? []);

/** Returns a declared mount point at or above the path that is not mounted, and would therefore look empty. */
export const findMissingMountPoint = (
  document: Document,
  path: string,
  mounts: readonly { readonly point: string }[],
): string | undefined =>
  listDocumentMountPoints(document)
    .toSorted()
    .find((point) => isAtOrBelow(path, point) && !mounts.some((mount) => mount.point === point));
