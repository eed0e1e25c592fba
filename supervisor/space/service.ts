/**
 * Serves the requests about disk space. They are not operations: one that is stuck on the full disk holds the lock, and
 * must not keep the operator from freeing space.
 */
import type { FilesystemSpace, FreedSpaceAnswer, SpaceUsageAnswer } from "../../api/space.ts";
import type { Document } from "../../config/document.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { formatNameList } from "../../lib/core/name-list.ts";
import type { GrpcClient, Host } from "../../lib/core/ports.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { formatSize } from "../../lib/core/size.ts";
import { withoutOverlap } from "../../lib/wait/concurrency.ts";
import { formatOperationBusyMessage } from "../../state/model.ts";
import type { NodeStateStore } from "../../state/open.ts";
import { recordWatcherEvents } from "../node/watch/watch-loop.ts";
import { listDeletedDirectories } from "../volumes/deleted.ts";
import { readSpace } from "./filesystems.ts";
import {
  type Removal,
  deleteData,
  joinRemovals,
  releaseReserve,
  removeDeletedVolumes,
  removeLogsAndImages,
} from "./free.ts";
import { listDataDirectories, readDataLayout } from "./layout.ts";
import { measureDirectory, measureNode } from "./usage.ts";

export interface SpaceDependencies {
  readonly host: Host;
  readonly state: Pick<NodeStateStore, "events" | "meta" | "operations">;
  readonly document: () => Document | undefined;
  readonly containerd: GrpcClient;
  readonly onFreed: () => void;
}

type Freed = Promise<Result<FreedSpaceAnswer, AppError>>;

export interface SpaceService {
  /** Returns undefined if the filesystems cannot be read. */
  readonly filesystems: () => Promise<readonly FilesystemSpace[] | undefined>;
  readonly usage: (path: string | undefined) => Promise<Result<SpaceUsageAnswer, AppError>>;
  readonly free: (isDryRun: boolean) => Freed;
  readonly releaseReserve: (isDryRun: boolean) => Freed;
  readonly deleteData: (path: string, isDryRun: boolean) => Freed;
}

/** An event names this many of the things that were removed. */
const NAMED_IN_EVENT = 5;

export function createSpaceService({ host, state, document, containerd, onFreed }: SpaceDependencies): SpaceService {
  const read = withoutOverlap(() => readSpace(host, document()));

  async function report(removal: Result<Removal, AppError>, isDryRun: boolean): Freed {
    if (!removal.ok) return removal;
    const { removed, problems } = removal.value;
    if (!isDryRun && removed.length > 0) {
      const names = removed.map(({ name, sizeBytes }) => `${name} (${formatSize(sizeBytes)})`);
      const message = `removed on request: ${formatNameList(names, NAMED_IN_EVENT)}`;
      recordWatcherEvents({ host, state }, { kind: "space", severity: "info", message });
    }
    const after = await read();
    if (!isDryRun) onFreed();
    if (after.ok) return ok({ removed, problems, filesystems: after.value.filesystems });
    return ok({ removed, problems: [...problems, after.error.message], filesystems: [] });
  }

  return {
    filesystems: () => read().then((space) => (space.ok ? space.value.filesystems : undefined)),
    async usage(path) {
      const space = await read();
      if (!space.ok) return space;
      // A dead disk must not keep the others from being measured.
      const layout = await readDataLayout(host, document());
      const known = { ...space.value, layout: layout.ok ? layout.value : listDataDirectories(document()) };
      const measured = await (path === undefined ? measureNode(host, known) : measureDirectory(host, known, path));
      return measured.ok ? ok({ filesystems: space.value.filesystems, ...measured.value }) : measured;
    },
    async free(isDryRun) {
      const hasPods = (document()?.role ?? "controller") !== "controller";
      const claims = await removeDeletedVolumes(
        host,
        await listDeletedDirectories({ host, state }, document()),
        isDryRun,
      );
      const others = await removeLogsAndImages(host, hasPods ? containerd : undefined, isDryRun);
      return report(ok(joinRemovals([claims, others])), isDryRun);
    },
    releaseReserve: async (isDryRun) => report(await releaseReserve(host, isDryRun), isDryRun),
    async deleteData(path, isDryRun) {
      const space = await read();
      if (!space.ok) return space;
      const running = state.operations.running();
      const busyMessage = running && formatOperationBusyMessage(running);
      const request = { path, isDryRun, document: document(), busyMessage };
      return report(await deleteData(host, space.value, request), isDryRun);
    },
  };
}
