/**
 * The step executors that store k0s's join token and install and start its unit. The waiting logic is in
 * service/control.ts.
 */
import { K0S_KUBELET_DIRECTORY } from "../config/kubernetes/kubelet-directory.ts";
import { type AppError, fail } from "../lib/core/app-error.ts";
import type { Host } from "../lib/core/ports.ts";
import { ok, type Result } from "../lib/core/result.ts";
import type { StepExecutorsByKind, StepContext, StepState } from "../lib/core/step.ts";
import type { Secret } from "../lib/core/secret.ts";
import {
  formatClusterSplitHint,
  type ClusterSplit,
  describeClusterSplit,
  findClusterSplit,
  isOwnClusterNewer,
} from "./cluster/split.ts";
import { escapeSystemdArgument } from "./exec-start.ts";
import { fillK0sSecrets, redactKnownSecrets } from "./fill.ts";
import { removeOrphanedKubeletCredentials } from "./kubelet-credentials.ts";
import type { K0sInstallStep, K0sReadyStep, K0sStep, StartK0sUnitStep, K0sTokenStep } from "./model.ts";
import { parseK0sUnitCommand } from "./parse.ts";
import { runK0sCommand } from "./call.ts";
import {
  type K0sUnitName,
  k0sArgvForDisplay,
  k0sUnitFilePath,
  k0sUnitWantsLinkPath,
  K0S_VALIDATE_ARGS,
  K0S_VALIDATION_FILE,
} from "./paths.ts";
import {
  describeK0sFailure,
  isUnitActiveOrStarting,
  k0sServiceName,
  failWithK0sExitReason,
  waitForCondition,
  waitUntilK0sReady,
  CONTROLLER_JOINED_PROBE,
  K0S_RESPONDS_PROBE,
  type K0sReadinessProbe,
} from "./service/control.ts";
import { isSameUnitCommand, unitCommandFromInstallArgv } from "./unit.ts";
import { checkFilesUpToDate, writeOutdatedFiles } from "../lib/files/write.ts";

const INSTALL_TIMEOUT_MS = 120_000;
const VALIDATE_TIMEOUT_MS = 60_000;
/** k0s is ordered after network-online.target, which takes a minute to be reached on a machine without a network. */
const START_TIMEOUT_MS = 5 * 60_000;

/**
 * Runs `k0s config validate` on a config with its secrets filled in. k0s checks things that the schema cannot express.
 */
export async function runK0sConfigValidate(
  host: Host,
  content: string,
  secrets: ReadonlyMap<string, Secret>,
): Promise<Result<void, AppError>> {
  const written = await host.files.write(K0S_VALIDATION_FILE, content, { mode: 0o600 });
  if (!written.ok) return written;
  const result = await runK0sCommand(host, K0S_VALIDATE_ARGS, { timeoutMs: VALIDATE_TIMEOUT_MS });
  const removed = await host.files.remove(K0S_VALIDATION_FILE);
  if (result.exitCode === 0) return removed;
  if (result.exitCode === null) return fail("k0s-validate", `k0s config validate: ${describeK0sFailure(result)}`);
  // k0s prints the problems in random order.
  const problems = redactKnownSecrets(result.stderr, secrets)
    .trim()
    .split("\n")
    .map((line) => line.replace(/^Error: /, ""))
    .toSorted();
  return fail("k0s-config", "k0s rejected its configuration", {
    details: problems,
    hint: "the usual cause is an invalid value in k0s.patch",
  });
}

/**
 * Checks whether the join token is stored. Its source may allow only one fetch, so a stored token is enough on later
 * runs.
 */
async function checkToken(step: K0sTokenStep, context: StepContext): Promise<Result<StepState, AppError>> {
  const filled = fillK0sSecrets(step.file, context.secrets);
  if (filled.ok) return checkFilesUpToDate(context.host, [filled.value]);
  const stored = await context.host.files.readText(step.file.path);
  if (!stored.ok && stored.error.code !== "ENOENT") return stored;
  return ok(stored.ok && stored.value.trim() !== "" ? "done" : "todo");
}

/**
 * Writes the join token. k0s reads it only at startup, so a k0s that is still trying an earlier token is stopped, and a
 * later step starts it.
 */
async function writeToken(step: K0sTokenStep, context: StepContext): Promise<Result<void, AppError>> {
  const { host } = context;
  const filled = fillK0sSecrets(step.file, context.secrets);
  const written = filled.ok ? await writeOutdatedFiles(host, [filled.value]) : filled;
  if (!written.ok) return written;
  const status = await host.systemd.status(k0sServiceName(step.unit));
  if (!status.ok || status.value.loadState === "not-found" || !isUnitActiveOrStarting(status.value))
    return ok(undefined);
  return host.systemd.stop(k0sServiceName(step.unit));
}

type InstalledUnitState = "absent" | "other" | "same";

async function readInstalledUnitState(step: K0sInstallStep, host: Host): Promise<Result<InstalledUnitState, AppError>> {
  const text = await host.files.readText(k0sUnitFilePath(step.unit));
  if (!text.ok) return text.error.code === "ENOENT" ? ok("absent") : text;
  const found = parseK0sUnitCommand(text.value);
  // A unit that cannot be parsed counts as different.
  return ok(found.ok && isSameUnitCommand(found.value, unitCommandFromInstallArgv(step.argv)) ? "same" : "other");
}

async function checkInstalled(step: K0sInstallStep, context: StepContext): Promise<Result<StepState, AppError>> {
  const { host } = context;
  const dropInState = await checkFilesUpToDate(host, step.files);
  if (!dropInState.ok || dropInState.value === "todo") return dropInState;
  const found = await readInstalledUnitState(step, host);
  if (!found.ok || found.value !== "same") return found.ok ? ok("todo") : found;
  const status = await host.systemd.status(k0sServiceName(step.unit));
  if (!status.ok) return status;
  return ok(status.value.unitFileState === "enabled" ? "done" : "todo");
}

async function install(step: K0sInstallStep, context: StepContext): Promise<Result<void, AppError>> {
  const { host } = context;
  const dropInState = await checkFilesUpToDate(host, step.files);
  if (!dropInState.ok) return dropInState;
  if (dropInState.value === "todo") {
    const written = await writeOutdatedFiles(host, step.files);
    if (!written.ok) return written;
  }
  const found = await readInstalledUnitState(step, host);
  if (!found.ok) return found;
  if (found.value === "same") {
    // In the other case `k0s install` makes systemd load the drop-ins.
    const reloaded = await host.systemd.daemonReload();
    if (!reloaded.ok) return reloaded;
    const enabled = await host.systemd.enable(k0sServiceName(step.unit));
    if (!enabled.ok) return enabled;
    return persistUnit(step.unit, host);
  }
  const kubeletDirectory = unitCommandFromInstallArgv(step.argv).flags.get("kubelet-root-dir");
  const cleaned = await removeOrphanedKubeletCredentials(host, kubeletDirectory ?? K0S_KUBELET_DIRECTORY);
  if (!cleaned.ok) return cleaned;
  // --force is only for replacing a unit, because on a first install k0s would warn that the unit is missing.
  const force = found.value === "other" ? ["--force"] : [];
  const result = await runK0sCommand(host, [...step.argv.map(escapeSystemdArgument), ...force], {
    timeoutMs: INSTALL_TIMEOUT_MS,
  });
  if (result.exitCode !== 0) return fail("k0s-install", `k0s install: ${describeK0sFailure(result)}`);
  return persistUnit(step.unit, host);
}

/** Persists the unit files that k0s wrote itself, because anything else in /etc is lost at the next boot. */
async function persistUnit(unit: K0sUnitName, host: Host): Promise<Result<void, AppError>> {
  for (const path of [k0sUnitFilePath(unit), k0sUnitWantsLinkPath(unit)]) {
    const kept = await host.files.keep(path);
    if (!kept.ok) return kept;
  }
  return ok(undefined);
}

async function start(step: StartK0sUnitStep, context: StepContext): Promise<Result<void, AppError>> {
  const { host } = context;
  // Persist again, because the process may have died right after `k0s install`.
  const kept = await persistUnit(step.unit, host);
  if (!kept.ok) return kept;
  const status = await host.systemd.status(k0sServiceName(step.unit));
  if (!status.ok) return status;
  if (status.value.activeState === "failed") {
    const reset = await host.systemd.resetFailed(k0sServiceName(step.unit));
    if (!reset.ok) return reset;
  }
  // The start must not block, because the unit may be ordered after the service that runs this code.
  const started = await host.systemd.start(k0sServiceName(step.unit), { noBlock: true });
  if (!started.ok) return started;
  return waitForCondition(context, {
    what: `${step.unit} to start`,
    timeoutMs: START_TIMEOUT_MS,
    probe: async () => {
      const now = await host.systemd.status(k0sServiceName(step.unit));
      if (!now.ok) return now;
      // A k0s that has already exited is restarted by systemd. The readiness wait evaluates such exits.
      if (isUnitActiveOrStarting(now.value)) return ok(undefined);
      if (now.value.activeState === "failed") {
        return failWithK0sExitReason(host, step.unit, {
          how: `failed (${now.value.result})`,
          isJoining: step.isJoining,
        });
      }
      return ok(`the unit is ${now.value.activeState}`);
    },
  });
}

/**
 * The ready steps for which k0s has responded once. That is enough, because on a slow machine the next query may time
 * out again.
 */
const readySteps = new WeakSet<object>();

/** Returns the split if this controller has founded a cluster of its own instead of joining. */
async function findFailedJoin(host: Host, { otherControllers }: K0sReadyStep): Promise<ClusterSplit | undefined> {
  const split = otherControllers === undefined ? undefined : await findClusterSplit(host, otherControllers);
  // If the comparison fails, the daemon repeats it once the node is in service.
  return split?.ok === true && split.value !== undefined && isOwnClusterNewer(split.value) ? split.value : undefined;
}

const readinessProbeOf = ({ isMembershipEnough }: K0sReadyStep): K0sReadinessProbe =>
  isMembershipEnough ? CONTROLLER_JOINED_PROBE : K0S_RESPONDS_PROBE;

async function checkReady(step: K0sReadyStep, { host }: StepContext): Promise<Result<StepState, AppError>> {
  if (readySteps.has(step)) return ok("done");
  const isReady =
    (await readinessProbeOf(step).explainNotReady(host)) === undefined &&
    (await findFailedJoin(host, step)) === undefined;
  return ok(isReady ? "done" : "todo");
}

async function waitUntilReady(step: K0sReadyStep, context: StepContext): Promise<Result<void, AppError>> {
  const { unit, isJoining } = step;
  const ready = await waitUntilK0sReady(context, { unit, isJoining, readiness: readinessProbeOf(step) });
  if (!ready.ok) return ready;
  const split = await findFailedJoin(context.host, step);
  if (split === undefined) {
    readySteps.add(step);
    return ready;
  }
  // A running k0s could take over the virtual IP and serve its empty cluster there.
  const stopped = await context.host.systemd.stop(k0sServiceName(step.unit));
  const details = [stopped.ok ? "k0s was stopped" : `failed to stop k0s: ${stopped.error.message}`];
  return fail("join-split", describeClusterSplit(split), { details, hint: formatClusterSplitHint(split) });
}

export const k0sStepExecutors: StepExecutorsByKind<K0sStep> = {
  "k0s:token": {
    argv: () => [],
    check: checkToken,
    run: writeToken,
  },
  "k0s:install": {
    argv: (step) => [k0sArgvForDisplay(...step.argv)],
    check: checkInstalled,
    run: install,
  },
  "k0s:start": {
    argv: (step) => [["systemctl", "start", "--no-block", k0sServiceName(step.unit)]],
    check: async (step, { host }) => {
      const status = await host.systemd.status(k0sServiceName(step.unit));
      return status.ok ? ok(isUnitActiveOrStarting(status.value) ? "done" : "todo") : status;
    },
    run: start,
  },
  "k0s:ready": {
    argv: () => [k0sArgvForDisplay("status", "-o", "json"), k0sArgvForDisplay("kubectl", "get", "--raw", "/readyz")],
    check: checkReady,
    run: waitUntilReady,
  },
};
