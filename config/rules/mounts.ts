import { storageValidationMessages } from "../messages/storage.ts";
import { formatDocumentPath, type DocumentFieldPath } from "../path.ts";
import { definedEntriesWithIndex, type ValidationRuleContext } from "./rule.ts";

/** Checks that mount points are unique across disks, arrays and volumes, and that each has a filesystem. */
export function validateMountPoints(context: ValidationRuleContext): void {
  const { disks, raid, luks } = context.draft;
  const kinds = { disks, raid, luks };
  const mounts = Object.entries(kinds).flatMap(([kind, list]) =>
    definedEntriesWithIndex<{ readonly mountPoint?: string | undefined; readonly filesystem?: string | undefined }>(
      list,
    ).flatMap(([index, entry]) => {
      const path: DocumentFieldPath = [kind, index, "mountPoint"];
      if (entry.filesystem === "none" && context.given(path))
        context.report(path, storageValidationMessages.mountWithoutFilesystem());
      return entry.mountPoint === undefined ? [] : [{ path, mountPoint: entry.mountPoint }];
    }),
  );
  const seen = new Map<string, DocumentFieldPath>();
  for (const { path, mountPoint } of mounts.sort((a, b) => (context.later(a.path, b.path) === a.path ? 1 : -1))) {
    const first = seen.get(mountPoint);
    if (first === undefined) seen.set(mountPoint, path);
    else context.report(path, storageValidationMessages.mountTwice(mountPoint, formatDocumentPath(first.slice(0, -1))));
  }
}
