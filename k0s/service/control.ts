/**
 * Controls and monitors the k0s service: whether it is up, whether it responds, and if not, why.
 * k0s is controlled only through systemd, because `k0s start` and `k0s stop` refuse a failed unit and do not wait.
 */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { ExecResult, Host, UnitStatus } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import type { StepContext } from "../../lib/core/step.ts";
import { choosePauseMs, pollUntil } from "../../lib/wait/poll.ts";
import type { K0sStatus } from "../model.ts";
import { parseK0sStatus, parseK0sVersion } from "../parse.ts";
import { runK0sCommand } from "../call.ts";
import { hasJoinedEtcd } from "../cluster/etcd-peers.ts";
import { requestWithKubeconfig } from "../membership/query.ts";
import { ADMIN_KUBECONFIG_PATH, K0S_RUN_DIRECTORY, KUBELET_KUBECONFIG_PATH, type K0sUnitName } from "../paths.ts";
import {
  updateK0sExitHistory,
  isAwaitingAutoRestart,
  isCrashLoop,
  findK0sExitReason,
  createK0sExitHistory,
} from "./exits.ts";
import { explainJoinError, findJoinProblem } from "../join-problem.ts";

export const K0S_PROBE_TIMEOUT_MS = 10_000;
const POLL_MS = 2_000;
const QUICK_POLL_MS = 500;
/** Slow probes lengthen the pauses up to this limit, because they compete with k0s for the CPU. */
const MAX_PAUSE_MS = 8_000;
const MAX_K0S_COMMAND_PAUSE_MS = 40_000;
/** With a quick check, a probe only has to detect failures. systemd restarts a failed k0s after twice this time. */
const FAILURE_POLL_MS = 5_000;
/** Each `k0s` command takes CPU time from the starting node, so they run only this often until the API is ready. */
const K0S_COMMAND_POLL_MS = 10_000;
/** k0s may have to pull images and join etcd before it responds. */
const READY_TIMEOUT_MS = 15 * 60_000;
const JOURNAL_LINES = 20;
/** k0s logs a lot at startup, so the reason for its previous exit is far back in the journal. */
const LAST_RUN_LINES = 300;
/** A refused token is tolerated this long, because one controller may learn of it later than another. */
const JOIN_REFUSAL_GRACE_MS = 60_000;

/** What a function needs in order to wait for something and report its progress. */
export type K0sWaitContext = Pick<StepContext, "host" | "report">;

export const k0sServiceName = (unit: K0sUnitName): string => `${unit}.service`;

export const isUnitActiveOrStarting = (status: UnitStatus): boolean =>
  status.activeState === "active" || status.activeState === "activating";

/** Kills the processes that a stopped unit left running. For a k0s unit, that includes containerd's shims. */
export async function killUnitProcesses(host: Host, unit: string): Promise<void> {
  // The exit code is ignored, because systemctl also fails when no process is left.
  await host.exec({ argv: ["systemctl", "kill", "--kill-whom=all", "--signal=KILL", unit], timeoutMs: 30_000 });
}

/** Matches the log lines and warnings that k0s and kubectl print before their final error. */
const LOG_LINE = /^(?:[IWEF]\d{4} |time=|\{|Warning: )/;

/** Returns the one line that best explains why a k0s or kubectl command failed. */
export const describeK0sFailure = (result: ExecResult): string => {
  if (result.failure !== undefined) return `failed to run ${result.argv[0]} (${result.failure})`;
  if (result.timedOut) return `timed out after ${Math.round(result.durationMs / 1000)} s`;
  const lines = result.stderr.trim().split("\n");
  const errorLine =
    lines.find((line) => /^error\b/i.test(line)) ?? lines.find((line) => !LOG_LINE.test(line)) ?? lines.at(-1);
  return errorLine?.replace(/^error: /i, "") || `exited with code ${result.exitCode}`;
};

/** The reason why k0s gave up is in its last few lines. Older lines may be about an earlier token. */
const LAST_LINES = 5;

const readJournal = async (host: Host, unit: K0sUnitName, lines = JOURNAL_LINES): Promise<readonly string[]> => {
  const tail = await host.systemd.journalTail(k0sServiceName(unit), lines);
  return tail.ok ? tail.value : [];
};

/** Reads the error message of k0s's most recent exit from its journal. */
export const readK0sExitReason = async (host: Host, unit: K0sUnitName): Promise<string | undefined> =>
  findK0sExitReason(await readJournal(host, unit, LAST_RUN_LINES));

/**
 * Returns the failure for a k0s unit that will not come up by itself, with the reason from its journal. `how` describes
 * the unit's state. With `isJoining`, known join problems are recognized.
 */
export async function failWithK0sExitReason(
  host: Host,
  unit: K0sUnitName,
  { how, reason, isJoining = false }: { readonly how: string; readonly reason?: string; readonly isJoining?: boolean },
): Promise<Result<never, AppError>> {
  const journal = await readJournal(host, unit, LAST_RUN_LINES);
  const errorLine = reason ?? findK0sExitReason(journal);
  const problem = isJoining ? findJoinProblem([...journal.slice(-LAST_LINES), errorLine ?? ""]) : undefined;
  if (problem !== undefined) {
    const { code, message, hint } = problem;
    return fail(code, message, { details: errorLine === undefined ? [] : [errorLine], hint });
  }
  return fail("k0s-fails", `${unit} ${how}${errorLine === undefined ? "" : `: ${errorLine}`}`, {
    hint: logsHint(unit),
  });
}

const logsHint = (unit: K0sUnitName): string => `see the full log with \`cctl logs NODE --unit ${unit}\``;

export interface K0sWaitCondition {
  /** The text that completes "waiting for …". */
  readonly what: string;
  readonly timeoutMs: number;
  /** The unit whose logs the timeout error points to. */
  readonly unit?: K0sUnitName;
  /**
   * Returns undefined once the condition holds, or otherwise the reason why it does not yet. An error ends the wait.
   */
  readonly probe: () => Promise<Result<string | undefined, AppError>>;
  /** A check that is cheap enough to repeat often. Once it passes, the next probe runs without the usual pause. */
  readonly quickCheck?: (() => Promise<boolean>) | undefined;
}

/** Polls a condition until it holds or times out, reporting after each poll what is still missing. */
export async function waitForCondition(
  context: K0sWaitContext,
  wait: K0sWaitCondition,
): Promise<Result<void, AppError>> {
  const { clock } = context.host;
  const until = clock.monotonicMs() + wait.timeoutMs;
  for (;;) {
    const startedMs = clock.monotonicMs();
    const state = await wait.probe();
    if (!state.ok) return state;
    if (state.value === undefined) return ok(undefined);
    context.report(`waiting for ${wait.what}: ${state.value}`);
    if (clock.monotonicMs() >= until) {
      const minutes = Math.max(1, Math.round(wait.timeoutMs / 60_000));
      const message = `timed out after ${minutes} min waiting for ${wait.what}: ${state.value}`;
      return fail("timeout", message, wait.unit === undefined ? {} : { hint: logsHint(wait.unit) });
    }
    const tookMs = clock.monotonicMs() - startedMs;
    if (wait.quickCheck === undefined) await clock.sleep(choosePauseMs(tookMs, POLL_MS, MAX_PAUSE_MS));
    else {
      await clock.sleep(QUICK_POLL_MS);
      const timeoutMs = choosePauseMs(tookMs, FAILURE_POLL_MS, MAX_PAUSE_MS) - QUICK_POLL_MS;
      await pollUntil(clock, { intervalMs: QUICK_POLL_MS, maxIntervalMs: MAX_PAUSE_MS, timeoutMs }, wait.quickCheck);
    }
  }
}

/** Queries the API server that this node uses, without starting a program. */
function requestReadyz(host: Host, unit: K0sUnitName): ReturnType<typeof requestWithKubeconfig> {
  const kubeconfig = unit === "k0scontroller" ? ADMIN_KUBECONFIG_PATH : KUBELET_KUBECONFIG_PATH;
  return requestWithKubeconfig(host, kubeconfig, "/readyz", { timeoutMs: POLL_MS });
}

async function isApiServerReady(host: Host, unit: K0sUnitName): Promise<boolean> {
  const response = await requestReadyz(host, unit);
  return response?.ok === true && response.value.status === 200;
}

/** k0s opens its status socket late in its startup: a worker only after it has imported its images. */
async function isStatusSocketMissing(host: Host): Promise<boolean> {
  const names = await host.files.list(K0S_RUN_DIRECTORY);
  return names.ok && !names.value.includes("status.sock");
}

const NOT_LISTENING = "k0s is not listening on its status socket";

/** Runs `k0s status` with a timeout. An error may only mean that k0s is not up yet. */
export async function readK0sStatus(host: Host): Promise<Result<K0sStatus, AppError>> {
  if (await isStatusSocketMissing(host)) return fail("k0s-silent", `k0s status: ${NOT_LISTENING}`);
  const result = await runK0sCommand(host, ["status", "-o", "json"], { timeoutMs: K0S_PROBE_TIMEOUT_MS });
  if (result.exitCode === 0) return parseK0sStatus(result.stdout);
  const isSocketClosed = /dial unix \S+: connect: (?:no such file or directory|connection refused)/.test(result.stderr);
  const reason = isSocketClosed ? NOT_LISTENING : describeK0sFailure(result);
  return fail("k0s-silent", `k0s status: ${reason}`);
}

/** A busy node is slow to load the large binary, and a whole backup or restore fails without the version. */
const VERSION_TIMEOUT_MS = 120_000;

export async function readK0sVersion(host: Host): Promise<Result<string, AppError>> {
  const result = await runK0sCommand(host, ["version"], { timeoutMs: VERSION_TIMEOUT_MS });
  if (result.exitCode !== 0) return fail("k0s-version", `k0s version: ${describeK0sFailure(result)}`);
  return parseK0sVersion(result.stdout);
}

export interface K0sReadinessProbe {
  /** Returns why k0s is not ready yet, or undefined once it is. */
  readonly explainNotReady: (host: Host) => Promise<string | undefined>;
  /** Returns true if `explainNotReady` is worth calling now. It starts no program. */
  readonly quickCheck: (host: Host, unit: K0sUnitName) => Promise<boolean>;
}

/** Passes once k0s's status and the Kubernetes API respond. */
export const K0S_RESPONDS_PROBE: K0sReadinessProbe = {
  explainNotReady: explainK0sNotReady,
  quickCheck: async (host, unit) => !(await isStatusSocketMissing(host)) && isApiServerReady(host, unit),
};

/** Passes once a controller is a member of etcd or, because it may use another datastore, once its API server is ready. */
export const CONTROLLER_JOINED_PROBE: K0sReadinessProbe = {
  explainNotReady: async (host) => ((await hasJoinedEtcd(host)) ? undefined : explainApiServerNotReady(host)),
  quickCheck: async (host, unit) => (await hasJoinedEtcd(host)) || isApiServerReady(host, unit),
};

/** Returns why k0s is not ready yet, or undefined once both its status and the Kubernetes API respond. */
export async function explainK0sNotReady(host: Host): Promise<string | undefined> {
  const status = await readK0sStatus(host);
  if (!status.ok) return status.error.message;
  if (status.value.role === "worker") {
    if (status.value.isConnected === true) return undefined;
    return `the kubelet has not reached an API server (${status.value.connectionMessage ?? "no reason given"})`;
  }
  return explainApiServerNotReady(host);
}

/** Returns why this controller's API server is not ready yet, or undefined once it is. */
export async function explainApiServerNotReady(host: Host): Promise<string | undefined> {
  const explain = (reason: string): string => `the API server is not ready: ${reason}`;
  const response = await requestReadyz(host, "k0scontroller");
  if (response?.ok === true && response.value.status === 200) return undefined;
  if (response?.ok === false && (await isStatusSocketMissing(host))) return explain(response.error.message);
  const failing =
    response?.ok === true ? describeFailingChecks(new TextDecoder().decode(response.value.body)) : undefined;
  if (failing !== undefined) return explain(failing);
  // kubectl waits longer and understands every kubeconfig, so it decides all other cases.
  const api = await runK0sCommand(host, ["kubectl", "get", "--raw", "/readyz"], { timeoutMs: K0S_PROBE_TIMEOUT_MS });
  return api.exitCode === 0 ? undefined : explain(describeFailingChecks(api.stderr) ?? describeK0sFailure(api));
}

/** The API server lists all of its thirty or so checks, each as `[+]NAME ok` or `[-]NAME failed: …`. */
function describeFailingChecks(readyz: string): string | undefined {
  const failing = [...readyz.matchAll(/\[-\](?:poststarthook\/)?(\S+) failed/g)].map(([, name]) => name);
  return failing.length === 0 ? undefined : `failing checks: ${failing.join(", ")}`;
}

/**
 * Waits until the k0s unit is up and its status and API respond, reporting progress. k0s may exit and be restarted
 * meanwhile, but repeated exits for the same reason are a failure (see exits.ts).
 */
export async function waitUntilK0sReady(
  context: K0sWaitContext,
  options: {
    readonly unit: K0sUnitName;
    readonly timeoutMs?: number;
    readonly isJoining?: boolean;
    readonly readiness?: K0sReadinessProbe;
  },
): Promise<Result<void, AppError>> {
  const { host } = context;
  const { unit, isJoining = false, readiness = K0S_RESPONDS_PROBE } = options;
  const first = await host.systemd.status(k0sServiceName(unit));
  if (!first.ok) return first;
  const join = isJoining ? await watchJoin(host, unit) : undefined;
  const explain = (errorLine: string): string => (isJoining ? explainJoinError(errorLine) : errorLine);
  let exits = createK0sExitHistory(first.value, host.clock.monotonicMs());
  /** The exit reason is read between two runs, before the next run fills the journal. */
  let reason: string | undefined;
  let missing: string | undefined;
  let nextCommandAtMs = 0;
  let hasQuickCheckPassed = false;
  const quickCheck = async (): Promise<boolean> => (hasQuickCheckPassed = await readiness.quickCheck(host, unit));
  return waitForCondition(context, {
    what: "k0s to respond",
    unit,
    timeoutMs: options.timeoutMs ?? READY_TIMEOUT_MS,
    quickCheck,
    probe: async () => {
      const now = await host.systemd.status(k0sServiceName(unit));
      if (!now.ok) return now;
      const refusal = await join?.();
      if (refusal?.ok === false) return refusal;
      if (now.value.activeState === "failed") {
        const how = `failed (${now.value.result}) and systemd will not restart it`;
        return failWithK0sExitReason(host, unit, { how, isJoining });
      }
      const isBetween = isAwaitingAutoRestart(now.value);
      if (isBetween || now.value.restarts > exits.restarts) {
        const errorLine = findK0sExitReason(await readJournal(host, unit, LAST_RUN_LINES));
        reason = isBetween ? errorLine : (errorLine ?? reason);
      }
      const atMs = host.clock.monotonicMs();
      exits = updateK0sExitHistory(exits, now.value, reason, atMs);
      // A transient join problem is not a crash loop: k0s joins as soon as the cluster allows it.
      const mayJoin = isJoining && reason !== undefined && findJoinProblem([reason])?.isTransient === true;
      if (isCrashLoop(exits, atMs) && !mayJoin) {
        const how = "is in a crash loop";
        return failWithK0sExitReason(host, unit, { how, isJoining, ...(reason === undefined ? {} : { reason }) });
      }
      if (isBetween)
        return ok(`k0s exited and is being restarted${reason === undefined ? "" : ` (${explain(reason)})`}`);
      if (!isUnitActiveOrStarting(now.value)) return ok(`${unit} is ${now.value.activeState}`);
      if (atMs >= nextCommandAtMs || hasQuickCheckPassed) {
        missing = await readiness.explainNotReady(host);
        const endedMs = host.clock.monotonicMs();
        nextCommandAtMs = endedMs + choosePauseMs(endedMs - atMs, K0S_COMMAND_POLL_MS, MAX_K0S_COMMAND_PAUSE_MS);
      }
      if (missing === undefined) return ok(undefined);
      const before = exits.count === 0 || reason === undefined ? "" : `; k0s exited earlier (${explain(reason)})`;
      return ok(refusal?.value ?? `${missing}${before}`);
    },
  });
}

/**
 * Creates a check for join problems that appear in the journal from now on. A permanent problem becomes an error after
 * a minute.
 */
async function watchJoin(host: Host, unit: K0sUnitName): Promise<() => Promise<Result<string, AppError> | undefined>> {
  const before = await readJournal(host, unit);
  let sinceMs: number | undefined;
  return async () => {
    const journal = await readJournal(host, unit);
    const problem = findJoinProblem(journal, before);
    if (problem === undefined) return undefined;
    const { code, message, hint, line, isTransient } = problem;
    if (isTransient === true) return ok(`${message}; ${hint}`);
    sinceMs ??= host.clock.monotonicMs();
    if (host.clock.monotonicMs() - sinceMs < JOIN_REFUSAL_GRACE_MS) return ok(message);
    return fail(code, message, { details: [line], hint });
  };
}

/** Restarts k0s with the current files and waits until it responds. */
export async function restartK0sAndWait(
  context: K0sWaitContext,
  options: { readonly unit: K0sUnitName; readonly timeoutMs?: number },
): Promise<Result<void, AppError>> {
  const { systemd } = context.host;
  const before = await systemd.status(k0sServiceName(options.unit));
  if (!before.ok) return before;
  if (before.value.activeState === "failed") {
    const reset = await systemd.resetFailed(k0sServiceName(options.unit));
    if (!reset.ok) return reset;
  }
  context.report(`restarting ${options.unit}`);
  const restarted = await systemd.restart(k0sServiceName(options.unit));
  if (!restarted.ok) return restarted;
  return waitUntilK0sReady(context, options);
}
