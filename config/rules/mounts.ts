import { storageValidationMessages } from "../messages/storage.ts";
import { formatDocumentPath, type DocumentFieldPath } from "../path.ts";
import { valueTypeNames } from "../messages/kinds.ts";
import { yamlErrorMessages } from "../messages/decode.ts";
import { findMountPointProblem } from "../schema/storage.ts";
import { definedEntriesWithIndex, type ValidationRuleContext } from "./rule.ts";

/** Checks that mount points are unique across disks, arrays, volumes and pools, and that each has a filesystem. */
export function validateMountPoints(context: ValidationRuleContext): void {
  const { disks, raid, luks, zfs } = context.draft;
  const kinds = { disks, raid, luks, zfs };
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
  const all = [...mounts, ...zfsMounts(context)];
  for (const { path, mountPoint } of all.sort((a, b) => (context.later(a.path, b.path) === a.path ? 1 : -1))) {
    const first = seen.get(mountPoint);
    if (first === undefined) seen.set(mountPoint, path);
    else context.report(path, storageValidationMessages.mountTwice(mountPoint, formatDocumentPath(first.slice(0, -1))));
  }
}

interface Mount {
  readonly path: DocumentFieldPath;
  readonly mountPoint: string;
}

/** Collects the mount points set through ZFS properties. The values `none` and `legacy` mean that there is none. */
function zfsMounts(context: ValidationRuleContext): readonly Mount[] {
  return definedEntriesWithIndex(context.draft.zfs).flatMap(([index, { filesystemOptions, datasets }]) => [
    ...propertyMounts(context, ["zfs", index, "filesystemOptions"], filesystemOptions, ["mountpoint"]),
    ...definedEntriesWithIndex(datasets).flatMap(([at, dataset]) =>
      propertyMounts(context, ["zfs", index, "datasets", at], dataset, ["mountPoint", "mountpoint"]),
    ),
  ]);
}

function propertyMounts(
  context: ValidationRuleContext,
  path: DocumentFieldPath,
  map: unknown,
  names: readonly string[],
): readonly Mount[] {
  return names.flatMap((name) => {
    const value = (map as Readonly<Record<string, unknown>> | undefined)?.[name];
    if (value === undefined || value === null || value === "none" || value === "legacy") return [];
    const at = [...path, name];
    const found =
      typeof value === "string"
        ? findMountPointProblem(value)
        : yamlErrorMessages.wrongType(valueTypeNames.text, valueTypeNames.some(typeof value));
    if (found !== undefined) context.report(at, found);
    return found === undefined && typeof value === "string" ? [{ path: at, mountPoint: value }] : [];
  });
}
