/**
 * What a power cut left of an apply, a hand-over, a restore or a trial, at the daemon's start. k0s is held until it is put back: it
 * would release a new add-on from the half of it, and uninstall it again with its data once the files are as before.
 */
import { recoverHandover } from "../../apply/handover/hand-over.ts";
import { goOnWaiting } from "../../apply/operation.ts";
import { recoverApplies } from "../../apply/recover.ts";
import type { ApplyDependencies } from "../../apply/service/model.ts";
import { NOT_MOUNTED } from "../../apply/undo/undo.ts";
import { type AppError, formatError } from "../../kit/app-error.ts";
import { recoverTrial } from "../upgrade/way-back.ts";
import type { BootFacts, Paths } from "../../kit/paths.ts";
import { ok, type Result } from "../../kit/result.ts";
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

/** Both units of k0s have it as a condition (iso/rootfs). */
export const holdPath = (runDir: string): string => `${runDir}/apply-open`;

/**
 * Over at once in nearly every case. Else the promise inside is of the wait for a data disk, which ends with everything
 * put back and k0s started, or with the signal.
 */
export async function recoverCutApplies(
  cut: CutApply,
  signal: AbortSignal,
): Promise<{ readonly waiting?: Promise<void> }> {
  const first = await attempt(cut);
  if (first !== "waits") return {};
  const { host, paths, say } = cut;
  const held = await host.files.write(holdPath(paths.runDir), "", { mode: 0o644 });
  if (!held.ok) say(formatError(held.error));
  return { waiting: wait(cut, signal) };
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
  const { host, paths, say } = cut;
  while (!signal.aborted) {
    await host.clock.sleep(LOOK_MS);
    if (signal.aborted || (await attempt(cut)) === "waits") continue;
    const released = await host.files.remove(holdPath(paths.runDir));
    if (!released.ok) say(formatError(released.error));
    for (const unit of K0S_UNITS) {
      const status = await host.systemd.status(unit);
      if (!status.ok || status.value.loadState === "not-found") continue;
      const started = await host.systemd.start(unit, { noBlock: true });
      if (!started.ok) say(formatError(started.error));
    }
    return;
  }
}

async function recover(cut: CutApply): Promise<Result<void, AppError>> {
  const applies = await recoverApplies(cut);
  const handover = applies.ok ? await recoverHandover(cut) : applies;
  const restore = handover.ok ? await recoverRestore(cut) : handover;
  return restore.ok && cut.boot !== undefined ? recoverTrial({ ...cut, boot: cut.boot }) : restore;
}

/** Operations stay open while it waits: nothing else is begun on a node that is neither the old one nor the new. */
async function attempt(cut: CutApply): Promise<"over" | "waits"> {
  const { host, state, say } = cut;
  const recovered = state.baseline.get() === undefined ? ok(undefined) : await recover(cut);
  if (!recovered.ok) {
    if (recovered.error.code === NOT_MOUNTED) {
      announce(cut, recovered.error.message);
      return "waits";
    }
    say(formatError(recovered.error));
  }
  if (recovered.ok) await goOnWaiting(cut);
  closeCutOff(state, host.clock.nowMs(), { isResetting: await isResetting(host, cut.paths) });
  await reconcileDocument(cut);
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
