/**
 * The step executors that store k0s's join token and install and start its unit. The waiting logic is in
 * service/control.ts.
 */
import { type AppError, fail } from "../lib/core/app-error.ts";
import type { Host } from "../lib/core/ports.ts";
import { ok, type Result } from "../lib/core/result.ts";
import type { Executors, StepContext, StepState } from "../lib/core/step.ts";
import type { Secret } from "../lib/core/secret.ts";
import { escapeWord } from "./exec-start.ts";
import { fillSecrets, withoutSecrets } from "./fill.ts";
import type { InstallStep, K0sStep, StartStep, TokenStep } from "./model.ts";
import { parseUnit } from "./parse.ts";
import { callK0s } from "./call.ts";
import { type K0sUnit, shownK0s, unitFile, unitWant, VALIDATE_ARGS, VALIDATED_FILE } from "./paths.ts";
import { failureOf, isUp, service, unitFails, waitFor, waitUntilReady, whatIsMissing } from "./service/control.ts";
import { isSameCommand, wantedCommand } from "./unit.ts";
import { checkFiles, writeUnwritten } from "../lib/files/write.ts";

const INSTALL_TIMEOUT_MS = 120_000;
const VALIDATE_TIMEOUT_MS = 60_000;
/** k0s is ordered after network-online.target, which takes a minute to be reached on a machine without a network. */
const START_TIMEOUT_MS = 5 * 60_000;

/**
 * Runs `k0s config validate` on a config with its secrets filled in. k0s checks things that the schema cannot express.
 */
export async function validateConfig(
  host: Host,
  content: string,
  secrets: ReadonlyMap<string, Secret>,
): Promise<Result<void, AppError>> {
  const written = await host.files.write(VALIDATED_FILE, content, { mode: 0o600 });
  if (!written.ok) return written;
  const result = await callK0s(host, VALIDATE_ARGS, { timeoutMs: VALIDATE_TIMEOUT_MS });
  const removed = await host.files.remove(VALIDATED_FILE);
  if (result.exitCode === 0) return removed;
  if (result.exitCode === null) return fail("k0s-validate", `k0s config validate: ${failureOf(result)}`);
  // k0s prints the problems in random order.
  const problems = withoutSecrets(result.stderr, secrets)
    .trim()
    .split("\n")
    .map((line) => line.replace(/^Error: /, ""))
    .toSorted();
  return fail("k0s-config", "k0s refuses its configuration", {
    details: problems,
    hint: "most often k0s.patch holds a value that k0s does not take",
  });
}

/**
 * Checks whether the join token is stored. Its source may allow only one fetch, so a stored token is enough on later
 * runs.
 */
async function checkToken(step: TokenStep, context: StepContext): Promise<Result<StepState, AppError>> {
  const filled = fillSecrets(step.file, context.secrets);
  if (filled.ok) return checkFiles(context.host, [filled.value]);
  const stored = await context.host.files.readText(step.file.path);
  if (!stored.ok && stored.error.code !== "ENOENT") return stored;
  return ok(stored.ok && stored.value.trim() !== "" ? "done" : "todo");
}

/**
 * Writes the join token. k0s reads it only at startup, so a k0s that is still trying an earlier token is stopped, and a
 * later step starts it.
 */
async function writeToken(step: TokenStep, context: StepContext): Promise<Result<void, AppError>> {
  const { host } = context;
  const filled = fillSecrets(step.file, context.secrets);
  const written = filled.ok ? await writeUnwritten(host, [filled.value]) : filled;
  if (!written.ok) return written;
  const status = await host.systemd.status(service(step.unit));
  if (!status.ok || status.value.loadState === "not-found" || !isUp(status.value)) return ok(undefined);
  return host.systemd.stop(service(step.unit));
}

type InstalledUnitState = "absent" | "other" | "same";

async function readInstalledUnitState(step: InstallStep, host: Host): Promise<Result<InstalledUnitState, AppError>> {
  const text = await host.files.readText(unitFile(step.unit));
  if (!text.ok) return text.error.code === "ENOENT" ? ok("absent") : text;
  const found = parseUnit(text.value);
  // A unit that cannot be parsed counts as different.
  return ok(found.ok && isSameCommand(found.value, wantedCommand(step.argv)) ? "same" : "other");
}

async function checkInstalled(step: InstallStep, context: StepContext): Promise<Result<StepState, AppError>> {
  const { host } = context;
  const dropInState = await checkFiles(host, step.files);
  if (!dropInState.ok || dropInState.value === "todo") return dropInState;
  const found = await readInstalledUnitState(step, host);
  if (!found.ok || found.value !== "same") return found.ok ? ok("todo") : found;
  const status = await host.systemd.status(service(step.unit));
  if (!status.ok) return status;
  return ok(status.value.unitFileState === "enabled" ? "done" : "todo");
}

async function install(step: InstallStep, context: StepContext): Promise<Result<void, AppError>> {
  const { host } = context;
  const dropInState = await checkFiles(host, step.files);
  if (!dropInState.ok) return dropInState;
  if (dropInState.value === "todo") {
    const written = await writeUnwritten(host, step.files);
    if (!written.ok) return written;
    const reloaded = await host.systemd.daemonReload();
    if (!reloaded.ok) return reloaded;
  }
  const found = await readInstalledUnitState(step, host);
  if (!found.ok) return found;
  if (found.value === "same") {
    const enabled = await host.systemd.enable(service(step.unit));
    if (!enabled.ok) return enabled;
    return persistUnit(step.unit, host);
  }
  // --force is only for replacing a unit, because on a first install k0s would warn that the unit is missing.
  const force = found.value === "other" ? ["--force"] : [];
  const result = await callK0s(host, [...step.argv.map(escapeWord), ...force], { timeoutMs: INSTALL_TIMEOUT_MS });
  if (result.exitCode !== 0) return fail("k0s-install", `k0s install: ${failureOf(result)}`);
  return persistUnit(step.unit, host);
}

/** Persists the unit files that k0s wrote itself, because anything else in /etc is lost at the next boot. */
async function persistUnit(unit: K0sUnit, host: Host): Promise<Result<void, AppError>> {
  for (const path of [unitFile(unit), unitWant(unit)]) {
    const kept = await host.files.keep(path);
    if (!kept.ok) return kept;
  }
  return ok(undefined);
}

async function start(step: StartStep, context: StepContext): Promise<Result<void, AppError>> {
  const { host } = context;
  // Persist again, because the process may have died right after `k0s install`.
  const kept = await persistUnit(step.unit, host);
  if (!kept.ok) return kept;
  const status = await host.systemd.status(service(step.unit));
  if (!status.ok) return status;
  if (status.value.activeState === "failed") {
    const reset = await host.systemd.resetFailed(service(step.unit));
    if (!reset.ok) return reset;
  }
  // The start must not block, because the unit may be ordered after the service that runs this code.
  const started = await host.systemd.start(service(step.unit), { noBlock: true });
  if (!started.ok) return started;
  return waitFor(context, {
    what: `${step.unit} to start`,
    timeoutMs: START_TIMEOUT_MS,
    probe: async () => {
      const now = await host.systemd.status(service(step.unit));
      if (!now.ok) return now;
      // A k0s that has already exited is restarted by systemd. The readiness wait evaluates such exits.
      if (isUp(now.value)) return ok(undefined);
      if (now.value.activeState === "failed") {
        return unitFails(host, step.unit, { how: `failed (${now.value.result})`, isJoining: step.isJoining });
      }
      return ok(`it is ${now.value.activeState}`);
    },
  });
}

/**
 * The ready steps for which k0s has responded once. That is enough, because on a slow machine the next query may time
 * out again.
 */
const readySteps = new WeakSet<object>();

export const k0sExecutors: Executors<K0sStep> = {
  "k0s:token": {
    argv: () => [],
    check: checkToken,
    run: writeToken,
  },
  "k0s:install": {
    argv: (step) => [shownK0s(...step.argv)],
    check: checkInstalled,
    run: install,
  },
  "k0s:start": {
    argv: (step) => [["systemctl", "start", "--no-block", service(step.unit)]],
    check: async (step, { host }) => {
      const status = await host.systemd.status(service(step.unit));
      return status.ok ? ok(isUp(status.value) ? "done" : "todo") : status;
    },
    run: start,
  },
  "k0s:ready": {
    argv: () => [shownK0s("status", "-o", "json"), shownK0s("kubectl", "get", "--raw", "/readyz")],
    check: async (step, { host }) =>
      ok(readySteps.has(step) || (await whatIsMissing(host)) === undefined ? "done" : "todo"),
    run: async (step, context) => {
      const ready = await waitUntilReady(context, { unit: step.unit, isJoining: step.isJoining });
      if (ready.ok) readySteps.add(step);
      return ready;
    },
  },
};
