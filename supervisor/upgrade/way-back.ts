/** The old release finds that a trial did not end: at the daemon's start, before k0s. May be run again after a cut at any point. */
import { bootState } from "../../boot/run-bootstate.ts";
import { unitOf } from "../../k0s/argv.ts";
import { isUp, service } from "../../k0s/service/control.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { cutOff, takeOver } from "../../state/runner.ts";
import { returnToColdCopy, SET_ASIDE } from "./cold-copy.ts";
import type { NodePorts } from "./model.ts";
import {
  readReleases,
  readTrial,
  runs,
  type Trial,
  trialFlag,
  withFailure,
  withSlot,
  writeReleases,
  writeTrial,
} from "./records.ts";
import { readBootEnv } from "./slots.ts";
import { checkMounted, restoreSnapshot } from "./snapshot.ts";
import { readInService } from "./standing.ts";

type Judged = Trial & Required<Pick<Trial, "verdict">>;

const RESTARTS = "a panic, a hang or a power cut";

/** The trial that nobody goes on with. In a boot of its slot its unit does; not so in the boot that asked for it. */
export function leftTrial(ports: Pick<NodePorts, "state" | "boot">): Trial | undefined {
  const trial = readTrial(ports.state);
  if (trial === undefined || !cutOff(ports.state).some(({ id }) => id === trial.operation)) return undefined;
  return runs(ports, trial.to) && trial.askedIn !== ports.state.bootId ? undefined : trial;
}

export const isToBePutBack = ({ reached, isPutBack }: Trial): boolean =>
  (reached === "render" || reached === "k0s") && isPutBack !== true;

/** `error.code` is `NOT_MOUNTED` while a disk is missing that files go back to. */
export async function recoverTrial(ports: NodePorts): Promise<Result<void, AppError>> {
  const { state } = ports;
  const trial = leftTrial(ports);
  if (trial === undefined) return ok(undefined);
  if (!runs(ports, trial.from) && !runs(ports, trial.to)) {
    // An etcd that the newer k0s may have written has no way back, and the record has to say so.
    const back = trial.converts === "etcd" && trial.reached === "k0s" ? ok(undefined) : await putBack(ports, trial);
    if (!back.ok) return back;
    return end(ports, trial, "failed", "the system was renewed from the outside before the trial had ended");
  }
  const doing = state.operations.get(trial.operation)?.message;
  const verdict = trial.verdict === undefined ? await findVerdict(ports, trial, doing) : ok(trial.verdict);
  if (!verdict.ok) return verdict;
  const judged = { ...trial, verdict: verdict.value };
  // What it rests on is about to be cleared.
  writeTrial(state, judged);
  return comeBack(ports, judged);
}

/** The verdict on a release that left none. `doing`: the last that its operation said. */
async function findVerdict(
  ports: NodePorts,
  { to, reached }: Trial,
  doing: string | undefined,
): Promise<Result<Judged["verdict"], AppError>> {
  const blamed = (reason: string) => ok({ reason, isBlameless: false });
  const note = await ports.host.files.readText(trialFlag(ports.paths.stateDir, to.slot));
  if (note.ok && note.value !== "") return blamed(note.value);
  if (reached !== undefined) {
    return blamed(`the machine restarted during the trial (${RESTARTS})${doing === undefined ? "" : `, at ${doing}`}`);
  }
  const env = await readBootEnv(ports);
  if (!env.ok) return env;
  if (env.value.tried !== to.slot) return ok({ reason: "the node stopped before that slot booted", isBlameless: true });
  return blamed(`it did not boot as far as its program: a root that was not found, ${RESTARTS}`);
}

async function putBack(ports: NodePorts, trial: Trial): Promise<Result<void, AppError>> {
  const { host, state } = ports;
  if (!isToBePutBack(trial)) return ok(undefined);
  const node = readInService(ports);
  if (!node.ok) return node;
  const mounted = await checkMounted(ports, node.value);
  if (!mounted.ok) return mounted;
  // k0s runs only where a daemon died before it could hold it.
  const unit = service(unitOf(node.value.document));
  const k0s = await host.systemd.status(unit);
  const stopped = k0s.ok && isUp(k0s.value) ? await host.systemd.stop(unit) : k0s;
  if (!stopped.ok) return stopped;
  // First, since a copy that was cut may have filled the disk.
  const returned = await returnToColdCopy(host, trial.operation);
  const restored = returned.ok ? await restoreSnapshot(ports, trial, node.value) : returned;
  if (restored.ok) writeTrial(state, { ...trial, isPutBack: true });
  return restored;
}

export async function comeBack(ports: NodePorts, trial: Judged): Promise<Result<void, AppError>> {
  const { host, state, boot } = ports;
  const { from, to, reached, verdict, isRollback } = trial;
  const env = await readBootEnv(ports);
  if (!env.ok) return env;
  // Somebody chose the old slot in the boot menu, for this one boot: the trial is finished by the slot that it was made good in.
  if (env.value.good === to.slot) return ok(undefined);
  const back = await putBack(ports, trial);
  if (!back.ok) return back;
  const disarmed = await bootState(host, boot, { kind: "set-primary", slot: from.slot });
  if (!disarmed.ok) return disarmed;
  // The boot menu must not offer a release that was never good. The previous one was, and may be the only way in.
  const marked = isRollback
    ? disarmed
    : await bootState(host, boot, { kind: "set-state", slot: to.slot, verdict: "bad" });
  if (!marked.ok) return marked;
  if (!verdict.isBlameless) {
    const releases = readReleases(state, from);
    const failure = { release: to.release, atMs: host.clock.nowMs(), reason: verdict.reason };
    writeReleases(state, withFailure(isRollback ? releases : withSlot(releases, to.slot, undefined), failure));
  }
  if (verdict.isBlameless && reached === undefined) {
    return end(ports, trial, "failed", `release ${to.release.version} was not tried: ${verdict.reason}`);
  }
  const lost =
    trial.converts === "sqlite" && reached === "k0s"
      ? `; what Kubernetes wrote during the trial is set aside in ${SET_ASIDE}`
      : "";
  const message = `back on ${from.release.version}, since ${to.release.version} failed its trial: ${verdict.reason}${lost}`;
  return end(ports, trial, "rolled-back", message);
}

async function end(
  ports: NodePorts,
  trial: Trial,
  phase: "failed" | "rolled-back",
  message: string,
): Promise<Result<void, AppError>> {
  const { host, paths, state } = ports;
  const run = takeOver(ports, trial.operation);
  state.transaction(() => {
    for (const step of state.operations.get(run.id)?.steps ?? [])
      if (step.state === "running") run.onStep(step, "failed");
    state.meta.remove("trial");
    run.end({ phase, failureReason: message }, { kind: "upgrade-failed", severity: "error", message });
  });
  // One that stays does no harm: a trial without a record removes it.
  await host.files.remove(trialFlag(paths.stateDir, trial.to.slot));
  return ok(undefined);
}
