/** Counts how long the data of each deleted claim has been kept, and erases it after seven days or for lack of space. */
import { describeDeletedVolume, formatDeletedVolume } from "../../api/messages/deleted-volumes.ts";
import type { Document } from "../../config/document.ts";
import { formatErrorOnOneLine } from "../../lib/core/app-error.ts";
import { findInnermost } from "../../lib/core/paths.ts";
import type { NewEvent } from "../../state/model.ts";
import {
  type Watcher,
  type WatcherDependencies,
  createWatcher,
  recordWatcherEvents,
} from "../node/watch/watch-loop.ts";
import {
  type DeletedData,
  HOUR_MS,
  KEEP_DELETED_MS,
  eraseDeletedDirectory,
  holdsVolume,
  listDeletedDirectories,
  measureDeletedData,
  rememberVolumesRoots,
  toDeletedVolume,
  writeDeletionRecord,
} from "../volumes/deleted.ts";
import { listDiskMountPoints, readSpace } from "./filesystems.ts";
import { needsDeletedData } from "./plan.ts";

export interface DeletedVolumeWatchDependencies extends Omit<WatcherDependencies<"meta" | "operations">, "memoryPath"> {
  /** Returns undefined unless the node is in service. */
  readonly document: () => Document | undefined;
}

const POLL_MS = 60_000;

export function createDeletedVolumeWatcher(watch: DeletedVolumeWatchDependencies): Watcher {
  const { host, state, emit } = watch;
  /** For each directory, the monotonic time up to which its record has counted. A restart only delays the erasure. */
  let countedUntilMs = new Map<string, number>();
  const record = (severity: NewEvent["severity"], message: string): void =>
    recordWatcherEvents(watch, { kind: "volume-deleted", severity, message });

  async function updateRecord(data: DeletedData): Promise<DeletedData> {
    const nowMs = host.clock.monotonicMs();
    const sinceMs = countedUntilMs.get(data.directory);
    const elapsedMs = nowMs - (sinceMs ?? nowMs);
    if (sinceMs === undefined) countedUntilMs.set(data.directory, nowMs);
    if (data.isRecorded && elapsedMs < HOUR_MS) return data;
    const updated = { ...data, keptMs: data.keptMs + elapsedMs, sizeBytes: await measureDeletedData(host, data) };
    if ((await writeDeletionRecord(host, updated)).ok) countedUntilMs.set(data.directory, nowMs);
    if (sinceMs === undefined && !data.isRecorded) record("info", describeDeletedVolume(toDeletedVolume(updated)));
    return updated;
  }

  async function erase(data: DeletedData, severity: NewEvent["severity"], reason: string): Promise<void> {
    const erased = await eraseDeletedDirectory(host, data);
    if (erased.ok) record(severity, `erased ${formatDeletedVolume(toDeletedVolume(data))}, ${reason}`);
    else emit(formatErrorOnOneLine(erased.error));
  }

  async function eraseForSpace(document: Document, kept: readonly DeletedData[]): Promise<void> {
    // Directories such as /srv are bound to /var.
    const findPoint = ({ directory }: DeletedData): string =>
      findInnermost(directory, listDiskMountPoints(document)) ?? "/var";
    for (const [point, own] of Map.groupBy(kept, findPoint)) {
      for (const [index, data] of own.entries()) {
        const space = await readSpace(host, document);
        const filesystem = space.ok ? space.value.filesystems.find(({ path }) => path === point) : undefined;
        const keptBytes = own.slice(index).reduce((sum, { sizeBytes = 0 }) => sum + sizeBytes, 0);
        if (filesystem === undefined || !needsDeletedData(filesystem, keptBytes)) break;
        await erase(data, "warning", `early, because ${point} is low on space`);
      }
    }
  }

  async function poll(): Promise<void> {
    const [document, operation] = [watch.document(), state.operations.running()?.kind];
    if (document === undefined || operation === "volume-restore" || operation === "reset") return;
    const found = await listDeletedDirectories(watch, document);
    countedUntilMs = new Map([...countedUntilMs].filter(([path]) => found.some(({ directory }) => directory === path)));
    const kept: DeletedData[] = [];
    for (const each of found) {
      const data = holdsVolume(each) ? await updateRecord(each) : undefined;
      if (data === undefined) await eraseDeletedDirectory(host, each);
      else if (data.keptMs >= KEEP_DELETED_MS) await erase(data, "info", "after seven days");
      else kept.push(data);
    }
    await eraseForSpace(document, kept);
    if (document.volumes !== undefined) rememberVolumesRoots(watch, document.volumes.path, kept);
  }

  const failure = "failed to check the data of deleted claims";
  return createWatcher(watch, { poll, pollMs: POLL_MS, failure, isSlow: true });
}
