/** The operation `restore`. It ends as after, or as before: whatever fails or is cut off before its last step is put back. */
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

interface Node extends Swap {
  readonly state: State;
}

type Planned = Pick<PlannedRestore, "restored" | "hostname"> & { readonly backup: { readonly k0s: Staged } };

export function beginRestore(node: Node & { readonly version: string }, planned: Planned, requester: Requester): Begun {
  const begun = beginRun(node, "restore", requester, Object.values(STEPS));
  if (!begun.ok) return busyWith(begun.error);
  return { kind: "begun", operation: begun.value.id, ended: carryOut(node, begun.value, planned) };
}

async function carryOut(node: Node, run: Run, { backup, restored, hostname }: Planned): Promise<void> {
  const { host, state } = node;
  // If this fails, the daemon's next start removes the file.
  const removeStaged = () => host.files.remove(ACCEPTED);
  const giveUp = async (error: AppError): Promise<void> => {
    await removeStaged();
    run.fail(`${formatError(error)}\nnothing was changed`);
  };
  const stacks = await listEmptyStacks(host.files);
  if (!stacks.ok) return giveUp(stacks.error);
  const config = await host.files.read(K0S_CONFIG);
  if (!config.ok) return giveUp(config.error);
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
  await takeBack(node, run, done.error);
}

async function finish(node: Node, run: Run): Promise<void> {
  dateRestore(node.state.meta, node.host.clock.nowMs());
  const discarded = await run.step(STEPS.discard, () => inTurn([() => dropHoldAside(node), () => discard(node)]));
  if (!discarded.ok) {
    const message = `the data from before the restore takes up room until the next one: ${discarded.error.message}`;
    tell(node, { kind: "restore", severity: "warning", message });
  }
  run.succeed({ kind: "restored", severity: "info", message: `the cluster was restored from a backup (${run.id})` });
}

async function takeBack(node: Node, run: Run | undefined, why: AppError): Promise<void> {
  const back = await inTurn([() => putHoldBack(node), () => putBack(node), () => start(node.host)]);
  const error = back.ok
    ? why
    : appError("stuck", `${why.message}, and k0s could not be started with its old data`, {
        cause: back.error,
        hint: "nothing of the old data was deleted; restore again, or `cctl reboot` the node, which puts it back",
      });
  const message = `the restore came to nothing: ${error.message}${back.ok ? "; k0s has its old data" : ""}`;
  const event = { kind: "restore-failed", severity: "error", message } as const;
  if (run === undefined) tell(node, event);
  else run.end({ phase: back.ok ? "rolled-back" : "failed", failureReason: formatError(error) }, event);
}

/** Else the folders below the mount point would be taken for k0s's data. */
export async function refuseUnmounted(host: Host, document: Document): Promise<Result<void, AppError>> {
  const missing = await missingMount(host, REPLACED, mountPointsOf(document));
  if (!missing.ok || missing.value === undefined) return missing.ok ? ok(undefined) : missing;
  return fail(NOT_MOUNTED, `the data of k0s is on ${missing.value}, which is not mounted`);
}

/** At each start of the daemon of a node in service, before k0s is up. `NOT_MOUNTED` is asked again later. */
export async function recoverRestore(node: Node): Promise<Result<void, AppError>> {
  const { host, state } = node;
  const cut = cutOff(state).find(({ settledBy }) => settledBy === "set-aside");
  const held = await isHeld(node);
  if (!held.ok) return held;
  const document = cut !== undefined || held.value ? documentReader(state)()?.document : undefined;
  if (document === undefined) return ok(undefined);
  const mounted = await refuseUnmounted(host, document);
  if (!mounted.ok) return mounted;
  const committed = await isCommitted(node);
  if (!committed.ok) return committed;
  const run = cut === undefined ? undefined : takeOver(node, cut.id);
  const stateOf = (step: { readonly id: string }) => cut?.steps.find(({ id }) => id === step.id)?.state ?? "pending";
  // Before that step, what is committed is an earlier restore's.
  const isThrough = stateOf(STEPS.tidy) === "done" || (stateOf(STEPS.tidy) === "running" && committed.value);
  if (run !== undefined && isThrough) await finish(node, run);
  else await takeBack(node, run, appError("cut-off", "the node or its program stopped in the middle"));
  return ok(undefined);
}
