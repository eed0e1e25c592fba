import type { Document } from "./document.ts";

/** Returns the mount points of the document's data disks, RAID arrays and encrypted volumes. */
export const listDocumentMountPoints = ({ disks, raid, luks }: Document): readonly string[] =>
  [...disks, ...raid, ...luks].flatMap(({ mountPoint }) => mountPoint ?? []);
