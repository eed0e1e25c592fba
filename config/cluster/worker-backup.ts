import { copiesVolumes, declinesVolumeBackups } from "../schema/volume-coverage.ts";
import { mergeBlocks } from "./merge.ts";
import type { MachineEntry } from "./model.ts";
import { EMPTY_MAP, getTree, getTreeValue, type MapTree, toPlainValue, withTree } from "./tree.ts";

const onlyBackup = (block: MapTree): MapTree => withTree(EMPTY_MAP, ["backup"], block.entries.get("backup"));

/**
 * Adds `all.backup` to a worker's fields if that worker backs up volumes, or if the file says that it does not.
 * `overlays` are the `workers` block and the machine's document. The worker inherits no destination that it does not
 * use, and so no needless credentials.
 */
export function withWorkerBackup(fields: MapTree, all: MapTree, overlays: readonly MapTree[]): MapTree {
  const mergeInto = (base: MapTree): MapTree =>
    overlays.reduce((merged, overlay) => mergeBlocks(merged, onlyBackup(overlay)), onlyBackup(base));
  const merged = withTree(mergeInto(all), ["volumes"], getTree(fields, "volumes"));
  const written = toPlainValue(merged);
  const volumes = getTree(merged, "backup", "volumes");
  const isDeclined = declinesVolumeBackups(written) && (volumes ?? getTree(fields, "volumes")) !== undefined;
  if (!isDeclined && !copiesVolumes(written)) return fields;
  const hasOwnBucket = overlays.some((overlay) => getTree(overlay, "backup", "s3") !== undefined);
  const usesBucket = hasOwnBucket || (!isDeclined && getTree(volumes, "path") === undefined);
  const unused = ["path", "receiver", ...(usesBucket ? [] : ["s3"])];
  const inherited = unused.reduce((block, field) => withTree(block, ["backup", field], undefined), all);
  return withTree(fields, ["backup"], getTree(mergeInto(inherited), "backup"));
}

/**
 * Takes `backup` from a worker that has it only because volumes are copied by default. In a cluster that has inherited
 * the opposite, the worker must neither start to copy nor get the bucket's key.
 */
export function withoutDefaultWorkerBackup<M extends MachineEntry>(machine: M): M {
  const { role, fields } = machine;
  const isNamed =
    getTree(fields, "backup", "volumes") !== undefined || getTreeValue(fields, "backup", "enabled") === false;
  return role !== "worker" || isNamed ? machine : { ...machine, fields: withTree(fields, ["backup"], undefined) };
}
