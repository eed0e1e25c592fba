import { mergeBlocks } from "./merge.ts";
import { EMPTY_MAP, getTree, type MapTree, withTree } from "./tree.ts";

const onlyBackup = (block: MapTree): MapTree => withTree(EMPTY_MAP, ["backup"], block.entries.get("backup"));

/**
 * Adds `all.backup` to a worker's fields if that worker backs up volumes. `overlays` are the `workers` block and the
 * machine's document. The worker inherits no destination that it does not use, and so no needless credentials.
 */
export function withWorkerBackup(fields: MapTree, all: MapTree, overlays: readonly MapTree[]): MapTree {
  const mergeInto = (base: MapTree): MapTree =>
    overlays.reduce((merged, overlay) => mergeBlocks(merged, onlyBackup(overlay)), onlyBackup(base));
  const volumes = getTree(mergeInto(all), "backup", "volumes");
  if (volumes === undefined) return fields;
  const hasOwnBucket = overlays.some((overlay) => getTree(overlay, "backup", "s3") !== undefined);
  const unused = ["path", "receiver", ...(getTree(volumes, "path") === undefined || hasOwnBucket ? [] : ["s3"])];
  const inherited = unused.reduce((block, field) => withTree(block, ["backup", field], undefined), all);
  return withTree(fields, ["backup"], getTree(mergeInto(inherited), "backup"));
}
