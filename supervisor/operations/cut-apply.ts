/**
 * What a power cut left of an apply, a hand-over, a restore or a trial, at the daemon's start. k0s is held until it is put back: it
 * would release a new add-on from the half of it, and uninstall it again with its data once the files are as before.
 */
import { recoverHandover } from "../../apply/handover/hand-over.ts";
import { goOnWaiting } from "../../apply/operation.ts";
import { recoverApplies } from "../../apply/recover.ts";
import type { ApplyDependencies } from "../../apply/service/model.ts";
import { NOT_MOUNTED } from "../../apply/undo/undo.ts";
import { type AppError, formatError } from "../../lib/core/app-error.ts";
import { noteRenewal, refuseOlderK0s } from "../upgrade/standing.ts";
import { endKeptTrial } from "../upgrade/stay.ts";
import { isToBePutBack, leftTrial, recoverTrial } from "../upgrade/way-back.ts";
import type { BootFacts, Paths } from "../../lib/core/paths.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { repairOrder } from "../../provision/images/order.ts";
import { holdPath } from "../node/k0s-hold.ts";
import { isResetting } from "../node/reset-files.ts";
import { reconcileDocument } from "../node/reconcile-document.ts";
import { recoverRestore } from "../restore/in-service.ts";
import { closeCutOff, cutOff, runOf } from "../../state/runner.ts";

const LOOK_MS = 2_000;
const K0S_UNITS = ["k0scontroller.service", "k0sworker.service"] as const;

export interface CutApply extends ApplyDependencies {
  readonly paths: ApplyDependencies["paths"] & Pick<Paths, "runDir" | "config" | "resetIntent" | "resetErasing">;
  /** Absent elsewhere than on a node. */
  readonly boot?: BootFacts | undefined;
  readonly say: (line: string) => void;
}

/**
 * Over at once in nearly every case. Else the promise inside is of the wait for a data disk, or for what else keeps a trial from
 * being taken back, which ends with everything put back and k0s started, or with the signal.
 */
export async function recoverCutApplies(
  cut: CutApply,
  signal: AbortSignal,
): Promise<{ readonly waiting?: Promise<void> }> {
  // Should this program die on the way back, systemd would start k0s beside the next one.
  if (isLeftChanged(cut)) await hold(cut, "a failed upgrade is being rolled back");
  return (await attempt(cut)) === "waits" ? { waiting: wait(cut, signal) } : {};
}

/** On another board nothing is put back, for that may reach the cluster: it stays open for the boot after a move. */
export async function postponeCutApplies({
  host,
  paths,
  state,
}: Pick<CutApply, "host" | "paths" | "state">): Promise<void> {
  if (cutOff(state).some(({ mayWait }) => mayWait)) return;
  closeCutOff(state, host.clock.nowMs(), { isResetting: await isResetting(host, paths) });
}

async function wait(cut: CutApply, signal: AbortSignal): Promise<void> {
  do await cut.host.clock.sleep(LOOK_MS);
  while (!signal.aborted && (await attempt(cut)) === "waits");
}

const trialOf = ({ state, boot }: CutApply) => boot && leftTrial({ state, boot });

function isLeftChanged(cut: CutApply): boolean {
  const trial = trialOf(cut);
  return trial !== undefined && isToBePutBack(trial);
}

async function hold({ host, paths, say }: CutApply, reason: string): Promise<void> {
  const held = await host.files.write(holdPath(paths.runDir), `${reason}\n`, { mode: 0o644 });
  if (!held.ok) say(formatError(held.error));
}

/** Also the hold of a daemon before this one. */
async function release({ host, paths, say }: CutApply): Promise<Result<void, AppError>> {
  const held = await host.files.stat(holdPath(paths.runDir));
  if (!held.ok) return held;
  if (held.value === null) return ok(undefined);
  const released = await host.files.remove(holdPath(paths.runDir));
  if (!released.ok) return released;
  for (const unit of K0S_UNITS) {
    const started = await host.systemd.start(unit, { noBlock: true });
    if (!started.ok && started.error.code !== "unit-not-found") say(formatError(started.error));
  }
  return released;
}

async function recover(cut: CutApply): Promise<Result<void, AppError>> {
  const applies = await recoverApplies(cut);
  if (cut.boot !== undefined) {
    await endKeptTrial({ ...cut, boot: cut.boot });
    await noteRenewal({ ...cut, boot: cut.boot });
  }
  if (cut.boot !== undefined && trialOf(cut) !== undefined) {
    // No waiting mends a damaged undo record, and the trial's snapshot does without.
    return applies.ok || applies.error.code === "undo-record" ? recoverTrial({ ...cut, boot: cut.boot }) : applies;
  }
  const handover = applies.ok ? await recoverHandover(cut) : applies;
  return handover.ok ? recoverRestore(cut) : handover;
}

/** Operations stay open while it waits: nothing else is begun on a node that is neither the old one nor the new. */
async function attempt(cut: CutApply): Promise<"over" | "waits"> {
  const { host, state, boot, say } = cut;
  const recovered = state.baseline.get() === undefined ? ok(undefined) : await recover(cut);
  if (!recovered.ok) {
    const isUnmounted = recovered.error.code === NOT_MOUNTED;
    if (isUnmounted || trialOf(cut) !== undefined) {
      announce(cut, `${isUnmounted ? "" : "the way back from a trial is tried again: "}${recovered.error.message}`);
      await (isUnmounted || isLeftChanged(cut) ? hold(cut, recovered.error.message) : release(cut));
      return "waits";
    }
    say(formatError(recovered.error));
  }
  if (recovered.ok) await goOnWaiting(cut);
  closeCutOff(state, host.clock.nowMs(), { isResetting: await isResetting(host, cut.paths) });
  await reconcileDocument(cut);
  // k0s starts after this, and imports the image bundles at once.
  const ordered = await repairOrder(host);
  if (!ordered.ok) say(formatError(ordered.error));
  const mayStart = boot === undefined ? ok(undefined) : await refuseOlderK0s({ ...cut, boot });
  if (mayStart.ok) return (await release(cut)).ok ? "over" : "waits";
  await hold(cut, [mayStart.error.message, mayStart.error.hint].filter(Boolean).join("; "));
  const message = formatError(mayStart.error);
  state.events.add({ atMs: host.clock.nowMs(), kind: "k0s-held", severity: "error", message });
  say(message);
  return "over";
}

function announce({ host, state, say }: CutApply, message: string): void {
  const atMs = host.clock.nowMs();
  for (const { id, mayWait, message: before } of cutOff(state)) {
    if (mayWait !== true || before === message) continue;
    runOf({ host, state }, id).report(message);
    state.events.add({ atMs, kind: "apply-waits", severity: "warning", message });
    say(message);
  }
}
