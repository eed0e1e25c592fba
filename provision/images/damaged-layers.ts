/**
 * Removes unpacked layers that a power loss has damaged. The images stay, and containerd unpacks them again from its
 * content store when it creates the next container, so no registry is needed. Nothing here stops a container.
 */
import type { ContainerPhase, Snapshot, SnapshotStore } from "../../k0s/pods/snapshots.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { parseJson } from "../../lib/core/json.ts";
import type { NodePaths } from "../../lib/core/paths.ts";
import type { Files } from "../../lib/core/ports.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { type StoredImage, isArchiveIntact, listStoredImages } from "./layer-files.ts";

/** The result for each layer that has been checked, by the ID of its snapshot. */
export type LayerRecord = Record<string, "intact" | "damaged">;

export const layerRecordPath = ({ stateDir }: Pick<NodePaths, "stateDir">): string => `${stateDir}/layers.json`;

/** A missing or unreadable record counts as empty, so every layer is checked again. */
export async function readLayerRecord(files: Files, path: string): Promise<LayerRecord> {
  const text = await files.readText(path);
  return { ...(text.ok ? (parseJson(text.value) as LayerRecord | undefined) : undefined) };
}

export const listImagesWithLayer = (images: readonly StoredImage[], layer: string): readonly StoredImage[] =>
  images.filter(({ layers }) => layers.some(({ snapshot }) => snapshot === layer));

/** Lists a snapshot and all that are built on it, each before its parent. */
const listWithDescendants = (all: readonly Snapshot[], name: string): readonly Snapshot[] => [
  ...all.filter(({ parent }) => parent === name).flatMap((child) => listWithDescendants(all, child.name)),
  ...all.filter((snapshot) => snapshot.name === name),
];

/**
 * Removes a layer with all snapshots on top of it. Fails with `in-use` while a container needs one of them, and with
 * `missing` if an image could not be unpacked again. While the kubelet runs, any container that has not ended may be
 * about to start.
 */
export async function removeDamagedLayer(
  files: Files,
  store: SnapshotStore,
  id: string,
  kubelet: "running" | "stopped",
): Promise<Result<void, AppError>> {
  const inUse = fail("in-use", "containers keep it in use");
  const isIdle = (phase: ContainerPhase | undefined): boolean =>
    kubelet === "running" ? phase === "ended" : phase !== "running";
  async function listRemovable(): Promise<Result<readonly Snapshot[], AppError>> {
    const all = await store.list();
    if (!all.ok) return all;
    const containers = await store.listContainers();
    if (!containers.ok) return containers;
    const layer = all.value.find((snapshot) => snapshot.id === id);
    const snapshots = layer === undefined ? [] : listWithDescendants(all.value, layer.name);
    // An interrupted pull leaves an `extract-` snapshot behind for a day.
    const isUnused = ({ name, isLayer }: Snapshot): boolean =>
      isLayer || isIdle(containers.value.get(name)) || name.startsWith("extract-");
    return snapshots.every(isUnused) ? ok(snapshots) : inUse;
  }
  const before = await listRemovable();
  if (!before.ok) return before;
  const images = await listStoredImages(files, store);
  if (!images.ok) return images;
  // containerd also discards the intact layers below, once nothing is built on them. It does not download the archive
  // of a layer that another image has already unpacked, so an archive can be missing.
  const affected = listImagesWithLayer(images.value, before.value.at(-1)?.name ?? "");
  for (const digest of new Set(affected.flatMap(({ layers }) => layers.map((layer) => layer.digest))))
    if (!(await isArchiveIntact(files, digest)))
      return fail("missing", `the node has no intact copy of layer ${digest}`);
  // Reading the archives takes time, in which the kubelet may have created more containers.
  const removable = await listRemovable();
  if (!removable.ok) return removable;
  // Each way can fail where the other succeeds: the garbage collector keeps what an interrupted pull has leased.
  for (const { name } of removable.value) await store.remove(name);
  const released = await store.releaseLayers([...new Set(affected.map(({ configDigest }) => configDigest))]);
  if (!released.ok) return released;
  const remaining = await store.list();
  if (!remaining.ok) return remaining;
  return remaining.value.some((snapshot) => snapshot.id === id) ? inUse : ok(undefined);
}

/** Removes the layers that are recorded as damaged. Call it only after the kubelet has stopped. */
export async function removeRecordedLayers(
  files: Files,
  store: SnapshotStore,
  recordPath: string,
  report: (line: string) => void,
): Promise<void> {
  for (const [id, result] of Object.entries(await readLayerRecord(files, recordPath))) {
    if (result !== "damaged") continue;
    const removed = await removeDamagedLayer(files, store, id, "stopped");
    report(
      removed.ok ? `removed damaged layer ${id}` : `failed to remove damaged layer ${id}: ${removed.error.message}`,
    );
  }
}
