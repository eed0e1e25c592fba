/**
 * Restores a backup onto a node in service, as the `restore` operation. It either completes or leaves the old data in
 * place, because any failure or interruption before the last step is rolled back.
 */
import { missingMount, NOT_MOUNTED } from "../../apply/undo/undo.ts";
import type { Document } from "../../config/document.ts";
import { mountPointsOf } from "../../config/mount-points.ts";
import { K0S_CONFIG } from "../../k0s/paths.ts";
import { waitUntilReady } from "../../k0s/service/control.ts";
import { type AppError, appError, fail, formatError } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { archiveFor } from "./datastore/archive.ts";
import { forgetFormer } from "./datastore/former.ts";
import { inTurn } from "./datastore/in-turn.ts";
import { REPLACED, TIDY, UNPACK } from "../../provision/first-boot/restore-plan.ts";
import { ACCEPTED, readStaged, type Staged } from "./datastore/staged.ts";
import { keepEntries, listEmptyStacks } from "./datastore/stacks.ts";
import {
  commit,
  discard,
  isCommitted,
  isHeld,
  putBack,
  setAside,
  start,
  type Swap,
  UNIT,
  unpack,
} from "./datastore/swap.ts";
import type { Requester } from "../../state/model.ts";
import type { State } from "../../state/open.ts";
import { dateRestore, recordRestored } from "../../state/restored.ts";
import { type Begun, beginRun, busyWith, cutOff, type Run, takeOver } from "../../state/runner.ts";
import { documentReader } from "../node/known-document.ts";
import { tell } from "../node/watch-loop.ts";
import type { PlannedRestore } from "./model.ts";
import { dropHoldAside, putHoldBack, setHoldAside } from "./stand-down.ts";

const STEPS = {
  aside: { id: "restore:aside", title: `stop ${UNIT} and set its data aside` },
  unpack: UNPACK,
  start: { id: "restore:start", title: `start ${UNIT} and wait until it answers` },
  tidy: TIDY,
  discard: { id: "restore:discard", title: "delete the data that was set aside" },
} as const;

interface NodePorts extends Swap {
  readonly state: State;
}

type Planned = Pick<PlannedRestore, "restored" | "hostname"> & { readonly backup: { readonly k0s: Staged } };

export function beginRestore(
  node: NodePorts & { readonly version: string },
  planned: Planned,
  requester: Requester,
): Begun {
  const started = beginRun(node, "restore", requester, Object.values(STEPS));
  if (!started.ok) return busyWith(started.error);
  return { kind: "begun", operation: started.value.id, ended: executeRestore(node, started.value, planned) };
}

async function executeRestore(node: NodePorts, run: Run, { backup, restored, hostname }: Planned): Promise<void> {
  const { host, state } = node;
  // If this fails, the daemon's next start removes the file.
  const removeStaged = () => host.files.remove(ACCEPTED);
  const failUnchanged = async (error: AppError): Promise<void> => {
    await removeStaged();
    run.fail(`${formatError(error)}\nnothing was changed`);
  };
  const stacks = await listEmptyStacks(host.files);
  if (!stacks.ok) return failUnchanged(stacks.error);
  const config = await host.files.read(K0S_CONFIG);
  if (!config.ok) return failUnchanged(config.error);
  const warn = (message: string): void => tell(node, { kind: "restore", severity: "warning", message });
  const k0s = readStaged(host.files, ACCEPTED, backup.k0s);
  const archive = archiveFor(k0s, config.value, keepEntries(stacks.value), { host, warn });
  const tidy = async (): Promise<Result<void, AppError>> => {
    for (const message of await forgetFormer(host, restored, hostname)) warn(message);
    recordRestored(state.meta, restored);
    return commit(node);
  };
  const done = await inTurn([
    () => run.step(STEPS.aside, () => inTurn([() => setAside(node), () => setHoldAside(node)])),
    () => run.step(STEPS.unpack, () => unpack(node, archive)),
    () =>
      run.step(STEPS.start, () =>
        inTurn([() => start(host), () => waitUntilReady({ host, report: run.report }, { unit: UNIT })]),
      ),
    () => run.step(STEPS.tidy, tidy),
  ]);
  await removeStaged();
  if (done.ok) return finish(node, run);
  run.report("putting the old data back");
  await rollBack(node, run, done.error);
}

async function finish(node: NodePorts, run: Run): Promise<void> {
  dateRestore(node.state.meta, node.host.clock.nowMs());
  const discarded = await run.step(STEPS.discard, () => inTurn([() => dropHoldAside(node), () => discard(node)]));
  if (!discarded.ok) {
    const message = `the data from before the restore takes up room until the next one: ${discarded.error.message}`;
    tell(node, { kind: "restore", severity: "warning", message });
  }
  run.succeed({ kind: "restored", severity: "info", message: `the cluster was restored from a backup (${run.id})` });
}

async function rollBack(node: NodePorts, run: Run | undefined, cause: AppError): Promise<void> {
  const rolledBack = await inTurn([() => putHoldBack(node), () => putBack(node), () => start(node.host)]);
  const error = rolledBack.ok
    ? cause
    : appError("stuck", `${cause.message}, and k0s could not be started with its old data`, {
        cause: rolledBack.error,
        hint: "nothing of the old data was deleted; restore again, or `cctl reboot` the node, which puts it back",
      });
  const message = `the restore came to nothing: ${error.message}${rolledBack.ok ? "; k0s has its old data" : ""}`;
  const event = { kind: "restore-failed", severity: "error", message } as const;
  if (run === undefined) tell(node, event);
  else run.end({ phase: rolledBack.ok ? "rolled-back" : "failed", failureReason: formatError(error) }, event);
}

/**
 * Fails if the disk for k0s's data is not mounted. The directories under the bare mount point would otherwise be
 * mistaken for that data.
 */
export async function refuseUnmounted(host: Host, document: Document): Promise<Result<void, AppError>> {
  const missing = await missingMount(host, REPLACED, mountPointsOf(document));
  if (!missing.ok || missing.value === undefined) return missing.ok ? ok(undefined) : missing;
  return fail(NOT_MOUNTED, `the data of k0s is on ${missing.value}, which is not mounted`);
}

/**
 * Finishes or rolls back an interrupted restore. It runs at each daemon start on a node in service, before k0s is up.
 * The caller retries later if it fails with `NOT_MOUNTED`.
 */
export async function recoverRestore(node: NodePorts): Promise<Result<void, AppError>> {
  const { host, state } = node;
  const interrupted = cutOff(state).find(({ settledBy }) => settledBy === "set-aside");
  const held = await isHeld(node);
  if (!held.ok) return held;
  const document = interrupted !== undefined || held.value ? documentReader(state)()?.document : undefined;
  if (document === undefined) return ok(undefined);
  const mounted = await refuseUnmounted(host, document);
  if (!mounted.ok) return mounted;
  const committed = await isCommitted(node);
  if (!committed.ok) return committed;
  const run = interrupted === undefined ? undefined : takeOver(node, interrupted.id);
  const stateOf = (step: { readonly id: string }) =>
    interrupted?.steps.find(({ id }) => id === step.id)?.state ?? "pending";
  // Before the tidy step, a commit marker can only come from an earlier restore.
  const isPastCommit = stateOf(STEPS.tidy) === "done" || (stateOf(STEPS.tidy) === "running" && committed.value);
  if (run !== undefined && isPastCommit) await finish(node, run);
  else await rollBack(node, run, appError("cut-off", "the node or its program stopped in the middle"));
  return ok(undefined);
}
