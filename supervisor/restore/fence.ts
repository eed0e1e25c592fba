/**
 * Fences a controller whose cluster was restored on another node. The fence is a single file, which
 * /usr/lib/corium/may-start checks before k0s starts.
 */
import { type AppError, fail, formatError } from "../../lib/core/app-error.ts";
import type { Result } from "../../lib/core/result.ts";
import { runInSequence } from "./datastore/run-in-sequence.ts";
import { renameIfExists, startK0sController, type DatastoreSwapDependencies } from "./datastore/swap.ts";
import type { NodeStateStore } from "../../state/open.ts";
import { recordUnfenceTime } from "../../state/restored.ts";
import { type FenceOrder, fenceFilePath, readControllerFenceFile } from "../node/lifecycle/fence-file.ts";
import { recordWatcherEvents } from "../node/watch/watch-loop.ts";

export interface FencingDependencies extends DatastoreSwapDependencies {
  readonly state: Pick<NodeStateStore, "meta" | "baseline" | "operations" | "events">;
}

type StepResult = Promise<Result<void, AppError>>;

const asidePath = (paths: DatastoreSwapDependencies["paths"]): string => `${fenceFilePath(paths)}-aside`;

export const formatFenceReason = ({ by, restoredAtMs }: FenceOrder): string =>
  `the cluster was restored on ${by} at ${new Date(restoredAtMs).toISOString()}, so this controller is fenced (k0s is blocked and its data is untouched)`;

/**
 * Writes the fence file. The fence watch then stops a running k0s. If the file cannot be written, the restored node
 * repeats its order.
 */
export async function fenceController(node: FencingDependencies, order: FenceOrder): Promise<void> {
  if ((await readControllerFenceFile(node)) !== undefined) return;
  const held = await node.host.files.write(fenceFilePath(node.paths), JSON.stringify(order), { mode: 0o644 });
  if (!held.ok) throw new Error(`failed to fence this stale controller: ${formatError(held.error)}`);
  recordWatcherEvents(node, { kind: "stood-down", severity: "error", message: formatFenceReason(order) });
}

/**
 * Lifts the fence and starts k0s on its old data. The data then counts as newer than the restore, so the node is not
 * fenced again. `beforeStart` runs once the decision is recorded on this node.
 */
export async function unfenceController(
  node: FencingDependencies,
  requesterName: string,
  beforeStart?: () => Promise<unknown>,
): StepResult {
  const { host, paths, state } = node;
  const order = await readControllerFenceFile(node);
  if (order === undefined) return fail("not-stood-down", "this node is not fenced; nothing was changed");
  recordUnfenceTime(state.meta, host.clock.nowMs(), order.restoredAtMs);
  await beforeStart?.();
  const released = await host.files.remove(fenceFilePath(paths));
  if (!released.ok) return released;
  const message = `${requesterName} unfenced this controller, overruling the restore on ${order.by}: k0s resumes with its pre-restore data`;
  recordWatcherEvents(node, { kind: "overruled", severity: "warning", message });
  return startK0sController(host);
}

/**
 * A restore onto a fenced node sets the fence file aside with the old data, and later restores or deletes it together
 * with that data.
 */
export const setFenceFileAside = ({ host, paths }: DatastoreSwapDependencies): StepResult =>
  runInSequence([
    () => deleteSetAsideFenceFile({ host, paths }),
    () => renameIfExists(host, fenceFilePath(paths), asidePath(paths)),
  ]);
export const moveFenceFileBack = ({ host, paths }: DatastoreSwapDependencies): StepResult =>
  renameIfExists(host, asidePath(paths), fenceFilePath(paths));
export const deleteSetAsideFenceFile = ({ host, paths }: DatastoreSwapDependencies): StepResult =>
  host.files.remove(asidePath(paths));
