/**
 * k0s as a running service: is it up, does it answer, and if not, why.
 *
 * k0s is driven through systemd only: `k0s start` and `k0s stop` refuse a failed unit and wait for nothing.
 */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { ExecResult, Host, UnitStatus } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import type { StepContext } from "../../lib/core/step.ts";
import type { K0sStatus } from "../model.ts";
import { parseStatus, parseVersion } from "../parse.ts";
import { callK0s } from "../call.ts";
import type { K0sUnit } from "../paths.ts";
import { countExits, isBetweenRuns, isLoop, lastError, noExits } from "./exits.ts";
import { explainJoin, joinProblem } from "../join-problem.ts";

export const PROBE_TIMEOUT_MS = 10_000;
const POLL_MS = 2_000;
/** Images are pulled and etcd may have to be joined before k0s answers. */
const READY_TIMEOUT_MS = 15 * 60_000;
const JOURNAL_LINES = 20;
/** k0s writes a lot when it starts; why it ended the time before is further up. */
const LAST_RUN_LINES = 300;
/** A token may be known to one controller a moment later than to another. */
const REFUSED_MS = 60_000;

/** What an effect may use that only waits and reports. */
export type Waiting = Pick<StepContext, "host" | "report">;

export const service = (unit: K0sUnit): string => `${unit}.service`;

export const isUp = (status: UnitStatus): boolean =>
  status.activeState === "active" || status.activeState === "activating";

/** Kills what a stopped unit has left running. In a unit of k0s, that includes the shims of containerd. */
export async function killUnit(host: Host, unit: string): Promise<void> {
  // The exit code is ignored, because systemctl also fails when no process is left.
  await host.exec({ argv: ["systemctl", "kill", "--kill-whom=all", "--signal=KILL", unit], timeoutMs: 30_000 });
}

/** Above their last words k0s and kubectl log each try that failed, and warn of other things. */
const LOGGED = /^(?:[IWEF]\d{4} |time=|\{|Warning: )/;

export const failureOf = (result: ExecResult): string => {
  if (result.failure !== undefined) return `${result.argv[0]} could not be run (${result.failure})`;
  if (result.timedOut) return `it gave no answer within ${Math.round(result.durationMs / 1000)} s`;
  const lines = result.stderr.trim().split("\n");
  const said = lines.find((line) => /^error\b/i.test(line)) ?? lines.find((line) => !LOGGED.test(line)) ?? lines.at(-1);
  return said?.replace(/^error: /i, "") || `it exited with ${result.exitCode}`;
};

/** Why k0s gave up is among its last lines; further up there may be what an earlier token met. */
const LAST_LINES = 5;

const readJournal = async (host: Host, unit: K0sUnit, lines = JOURNAL_LINES): Promise<readonly string[]> => {
  const tail = await host.systemd.journalTail(service(unit), lines);
  return tail.ok ? tail.value : [];
};

/** Why k0s ended last, in its own words. */
export const readLastError = async (host: Host, unit: K0sUnit): Promise<string | undefined> =>
  lastError(await readJournal(host, unit, LAST_RUN_LINES));

/** `how`: what became of the unit, which does not come up by itself. `isJoining`: by a token, which may be refused. */
export async function unitFails(
  host: Host,
  unit: K0sUnit,
  { how, reason, isJoining = false }: { readonly how: string; readonly reason?: string; readonly isJoining?: boolean },
): Promise<Result<never, AppError>> {
  const journal = await readJournal(host, unit, LAST_RUN_LINES);
  const said = reason ?? lastError(journal);
  const problem = isJoining ? joinProblem([...journal.slice(-LAST_LINES), said ?? ""]) : undefined;
  if (problem !== undefined) {
    const { code, message, hint } = problem;
    return fail(code, message, { details: said === undefined ? [] : [said], hint });
  }
  return fail("k0s-fails", `${unit} ${how}${said === undefined ? "" : `: ${said}`}`, { hint: logsOf(unit) });
}

const logsOf = (unit: K0sUnit): string => `\`cctl logs NODE --unit ${unit}\` has the rest`;

export interface Wait {
  /** Completes "waiting for …". */
  readonly what: string;
  readonly timeoutMs: number;
  /** Whose journal may say more when the time is over. */
  readonly unit?: K0sUnit;
  /** `undefined` when it is there, else why not yet, in words; an error ends the wait. */
  readonly probe: () => Promise<Result<string | undefined, AppError>>;
}

export async function waitFor(context: Waiting, wait: Wait): Promise<Result<void, AppError>> {
  const { clock } = context.host;
  const until = clock.monotonicMs() + wait.timeoutMs;
  for (;;) {
    const state = await wait.probe();
    if (!state.ok) return state;
    if (state.value === undefined) return ok(undefined);
    context.report(`waiting for ${wait.what}: ${state.value}`);
    if (clock.monotonicMs() >= until) {
      const minutes = Math.max(1, Math.round(wait.timeoutMs / 60_000));
      const message = `waited ${minutes} min for ${wait.what}: ${state.value}`;
      return fail("timeout", message, wait.unit === undefined ? {} : { hint: logsOf(wait.unit) });
    }
    await clock.sleep(POLL_MS);
  }
}

/** `k0s status` under a timeout. An error says why there is none, which may only mean "not yet". */
export async function readStatus(host: Host): Promise<Result<K0sStatus, AppError>> {
  const result = await callK0s(host, ["status", "-o", "json"], { timeoutMs: PROBE_TIMEOUT_MS });
  if (result.exitCode !== 0) return fail("k0s-silent", `k0s status: ${failureOf(result)}`);
  return parseStatus(result.stdout);
}

export async function readVersion(host: Host): Promise<Result<string, AppError>> {
  const result = await callK0s(host, ["version"], { timeoutMs: PROBE_TIMEOUT_MS });
  if (result.exitCode !== 0) return fail("k0s-version", `k0s version: ${failureOf(result)}`);
  return parseVersion(result.stdout);
}

/** Why k0s does not answer yet; `undefined` when status and API do. */
export async function whatIsMissing(host: Host): Promise<string | undefined> {
  const status = await readStatus(host);
  if (!status.ok) return status.error.message;
  if (status.value.role === "worker") {
    if (status.value.isConnected === true) return undefined;
    return `the kubelet has not reached an API server (${status.value.connectionMessage ?? "no reason given"})`;
  }
  const api = await callK0s(host, ["kubectl", "get", "--raw", "/readyz"], { timeoutMs: PROBE_TIMEOUT_MS });
  if (api.exitCode === 0) return undefined;
  // The server answers with all of its checks, some thirty, each of which is of the kind `[+]NAME ok` or `[-]NAME failed: …`.
  const failing = [...api.stderr.matchAll(/\[-\](?:poststarthook\/)?(\S+) failed/g)].map(([, name]) => name);
  return `the API server is not ready: ${failing.length === 0 ? failureOf(api) : `it waits for ${failing.join(", ")}`}`;
}

/**
 * Waits until k0s answers: its unit is up, then its status, then the API. Says what it waits for. That k0s ends and is
 * started again is part of it; the same reason again and again is a failure (exits.ts).
 */
export async function waitUntilReady(
  context: Waiting,
  options: { readonly unit: K0sUnit; readonly timeoutMs?: number; readonly isJoining?: boolean },
): Promise<Result<void, AppError>> {
  const { host } = context;
  const { unit, isJoining = false } = options;
  const first = await host.systemd.status(service(unit));
  if (!first.ok) return first;
  const join = isJoining ? await watchJoin(host, unit) : undefined;
  const told = (said: string): string => (isJoining ? explainJoin(said) : said);
  let exits = noExits(first.value, host.clock.monotonicMs());
  /** Read while it is between two runs: afterwards the next one may have written a lot. */
  let reason: string | undefined;
  return waitFor(context, {
    what: "k0s to answer",
    unit,
    timeoutMs: options.timeoutMs ?? READY_TIMEOUT_MS,
    probe: async () => {
      const now = await host.systemd.status(service(unit));
      if (!now.ok) return now;
      const refusal = await join?.();
      if (refusal?.ok === false) return refusal;
      if (now.value.activeState === "failed") {
        const how = `failed (${now.value.result}) and is not started again`;
        return unitFails(host, unit, { how, isJoining });
      }
      const isBetween = isBetweenRuns(now.value);
      if (isBetween || now.value.restarts > exits.restarts) {
        const said = lastError(await readJournal(host, unit, LAST_RUN_LINES));
        reason = isBetween ? said : (said ?? reason);
      }
      const atMs = host.clock.monotonicMs();
      exits = countExits(exits, now.value, reason, atMs);
      // k0s joins by itself as soon as the cluster lets it.
      const mayJoin = isJoining && reason !== undefined && joinProblem([reason])?.isPassing === true;
      if (isLoop(exits, atMs) && !mayJoin) {
        const how = "ends and is started again and again";
        return unitFails(host, unit, { how, isJoining, ...(reason === undefined ? {} : { reason }) });
      }
      if (isBetween) return ok(`it ended and is started again${reason === undefined ? "" : ` (${told(reason)})`}`);
      if (!isUp(now.value)) return ok(`${unit} is ${now.value.activeState}`);
      const missing = await whatIsMissing(host);
      if (missing === undefined) return ok(undefined);
      const before = exits.count === 0 || reason === undefined ? "" : `; before, it ended (${told(reason)})`;
      return ok(refusal?.value ?? `${missing}${before}`);
    },
  });
}

/** Each call: whether the journal has a problem that was not there at first; an error when it goes on for a minute. */
async function watchJoin(host: Host, unit: K0sUnit): Promise<() => Promise<Result<string, AppError> | undefined>> {
  const before = await readJournal(host, unit);
  let sinceMs: number | undefined;
  return async () => {
    const journal = await readJournal(host, unit);
    const problem = joinProblem(journal, before);
    if (problem === undefined) return undefined;
    const { code, message, hint, line, isPassing } = problem;
    if (isPassing === true) return ok(`${message}; ${hint}`);
    sinceMs ??= host.clock.monotonicMs();
    if (host.clock.monotonicMs() - sinceMs < REFUSED_MS) return ok(message);
    return fail(code, message, { details: [line], hint });
  };
}

/** Stops and starts it with the files that are there now, and waits until it answers. */
export async function restartAndWait(
  context: Waiting,
  options: { readonly unit: K0sUnit; readonly timeoutMs?: number },
): Promise<Result<void, AppError>> {
  const { systemd } = context.host;
  const before = await systemd.status(service(options.unit));
  if (!before.ok) return before;
  if (before.value.activeState === "failed") {
    const reset = await systemd.resetFailed(service(options.unit));
    if (!reset.ok) return reset;
  }
  context.report(`restarting ${options.unit}`);
  const restarted = await systemd.restart(service(options.unit));
  if (!restarted.ok) return restarted;
  return waitUntilReady(context, options);
}
