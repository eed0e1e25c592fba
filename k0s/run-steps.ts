/** k0s on this machine: its token and its unit, one executor per step. Waiting for it: service/control.ts. */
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
/** k0s is ordered after network-online.target, which a machine without network reaches only after a minute. */
const START_TIMEOUT_MS = 5 * 60_000;

/** k0s's own check of a config with its secrets filled in; it knows what no schema says. */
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
  // The order of the problems is random between runs.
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

/** A token may be good for one fetch only: once it is stored, a later run does without its source. */
async function checkToken(step: TokenStep, context: StepContext): Promise<Result<StepState, AppError>> {
  const filled = fillSecrets(step.file, context.secrets);
  if (filled.ok) return checkFiles(context.host, [filled.value]);
  const stored = await context.host.files.readText(step.file.path);
  if (!stored.ok && stored.error.code !== "ENOENT") return stored;
  return ok(stored.ok && stored.value.trim() !== "" ? "done" : "todo");
}

/** k0s reads it when it starts: one that still tries an earlier token is stopped, and started by a later step. */
async function writeToken(step: TokenStep, context: StepContext): Promise<Result<void, AppError>> {
  const { host } = context;
  const filled = fillSecrets(step.file, context.secrets);
  const written = filled.ok ? await writeUnwritten(host, [filled.value]) : filled;
  if (!written.ok) return written;
  const status = await host.systemd.status(service(step.unit));
  if (!status.ok || status.value.loadState === "not-found" || !isUp(status.value)) return ok(undefined);
  return host.systemd.stop(service(step.unit));
}

type Installed = "absent" | "other" | "same";

async function installedUnit(step: InstallStep, host: Host): Promise<Result<Installed, AppError>> {
  const text = await host.files.readText(unitFile(step.unit));
  if (!text.ok) return text.error.code === "ENOENT" ? ok("absent") : text;
  const found = parseUnit(text.value);
  // A unit that can't be read is not the one we want.
  return ok(found.ok && isSameCommand(found.value, wantedCommand(step.argv)) ? "same" : "other");
}

async function checkInstalled(step: InstallStep, context: StepContext): Promise<Result<StepState, AppError>> {
  const { host } = context;
  const held = await checkFiles(host, step.files);
  if (!held.ok || held.value === "todo") return held;
  const found = await installedUnit(step, host);
  if (!found.ok || found.value !== "same") return found.ok ? ok("todo") : found;
  const status = await host.systemd.status(service(step.unit));
  if (!status.ok) return status;
  return ok(status.value.unitFileState === "enabled" ? "done" : "todo");
}

async function install(step: InstallStep, context: StepContext): Promise<Result<void, AppError>> {
  const { host } = context;
  const isHeld = await checkFiles(host, step.files);
  if (!isHeld.ok) return isHeld;
  if (isHeld.value === "todo") {
    const written = await writeUnwritten(host, step.files);
    if (!written.ok) return written;
    const reloaded = await host.systemd.daemonReload();
    if (!reloaded.ok) return reloaded;
  }
  const found = await installedUnit(step, host);
  if (!found.ok) return found;
  if (found.value === "same") {
    const enabled = await host.systemd.enable(service(step.unit));
    if (!enabled.ok) return enabled;
    return keepUnit(step.unit, host);
  }
  // With --force on a first install k0s warns of a unit that is not there.
  const force = found.value === "other" ? ["--force"] : [];
  const result = await callK0s(host, [...step.argv.map(escapeWord), ...force], { timeoutMs: INSTALL_TIMEOUT_MS });
  if (result.exitCode !== 0) return fail("k0s-install", `k0s install: ${failureOf(result)}`);
  return keepUnit(step.unit, host);
}

/** k0s wrote these itself, and what is not kept of /etc is gone at the next boot. */
async function keepUnit(unit: K0sUnit, host: Host): Promise<Result<void, AppError>> {
  for (const path of [unitFile(unit), unitWant(unit)]) {
    const kept = await host.files.keep(path);
    if (!kept.ok) return kept;
  }
  return ok(undefined);
}

async function start(step: StartStep, context: StepContext): Promise<Result<void, AppError>> {
  const { host } = context;
  // Again: the process may have died between `k0s install` and keeping what it wrote.
  const kept = await keepUnit(step.unit, host);
  if (!kept.ok) return kept;
  const status = await host.systemd.status(service(step.unit));
  if (!status.ok) return status;
  if (status.value.activeState === "failed") {
    const reset = await host.systemd.resetFailed(service(step.unit));
    if (!reset.ok) return reset;
  }
  // Without waiting: the unit may be ordered after the very service that runs this.
  const started = await host.systemd.start(service(step.unit), { noBlock: true });
  if (!started.ok) return started;
  return waitFor(context, {
    what: `${step.unit} to start`,
    timeoutMs: START_TIMEOUT_MS,
    probe: async () => {
      const now = await host.systemd.status(service(step.unit));
      if (!now.ok) return now;
      // One that has ended already is started again by systemd; what that means is judged while k0s is waited for.
      if (isUp(now.value)) return ok(undefined);
      if (now.value.activeState === "failed") {
        return unitFails(host, step.unit, { how: `failed (${now.value.result})`, isJoining: step.isJoining });
      }
      return ok(`it is ${now.value.activeState}`);
    },
  });
}

/** k0s answered once, which is what was waited for: on a slow machine the next question may go unanswered again. */
const answered = new WeakSet<object>();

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
      ok(answered.has(step) || (await whatIsMissing(host)) === undefined ? "done" : "todo"),
    run: async (step, context) => {
      const ready = await waitUntilReady(context, { unit: step.unit, isJoining: step.isJoining });
      if (ready.ok) answered.add(step);
      return ready;
    },
  },
};
