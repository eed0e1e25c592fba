/**
 * Keeps k0s from running a failed upgrade hook again, because a hook may change data.
 *
 * k0s repeats a failed upgrade within milliseconds, so the guard sets a provisional pause as soon as an attempt with
 * hooks starts. When the attempt has ended, the pause becomes final if a hook has failed, and is lifted otherwise. The
 * pause is stored in the Chart, so any controller can finish what another one started. See docs/adr/0409-add-ons.md.
 */
import type { AppError } from "../../lib/core/app-error.ts";
import { escapeControlCharacters } from "../../lib/core/finding.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { redactKnownSecrets } from "../fill.ts";
import { findSecretLikeValues } from "../secret-like.ts";
import {
  clearChartError,
  type HookOutput,
  markAttemptChecked,
  type PendingUpgrade,
  readHookOutput,
  readHookState,
  readUpgradeAttempt,
  type RecordedAttempt,
  sendChartPatch,
} from "./hook-api.ts";
import { findUnfinishedHook, isAttemptInterrupted, type UpgradeHook } from "./hooks.ts";
import { isExactChartVersion, isOtherChartVersion } from "./model.ts";
import { type ChartState, type HelmRelease, LIFTED_ANNOTATION, type UpgradePause } from "./parse.ts";
import { buildPausePatch, MAX_ERROR_LENGTH, RETRY_GRACE_MS } from "./pause.ts";
import { helmTimeoutMs, isHelmOperationOfChart } from "./pending.ts";
import { isErrorFromPause, isReleaseBehind } from "./progress.ts";

/** How long a failure waits for its log, which may be unreadable for a while after k0s has restarted. */
const LOG_WAIT_MS = 20_000;
/** How long a released Chart must stay unchanged to show that k0s has stopped working on it. */
const QUIET_MS = 2_000;
const MAX_LOG_LINES = 20;
const MAX_LOG_LINE_LENGTH = 300;

/** Resolves to true while the chart has an attempt to follow. */
type GuardResult = Promise<Result<boolean, AppError>>;

/** What this controller has seen of an attempt. The outputs are kept because Helm may delete a hook when it fails. */
interface FollowedAttempt {
  /** Identifies the provisional pause. */
  readonly key: string;
  readonly started: RecordedAttempt;
  readonly outputs: Map<string, HookOutput>;
  reading?: Promise<void> | undefined;
  failedAtMs?: number;
}

const describeHook = ({ kind, namespace, name }: UpgradeHook): string => `hook ${kind} ${namespace}/${name}`;

/** Returns true if k0s is expected to upgrade the release, and a pause may stop it. */
function shouldGuard(chart: ChartState): boolean {
  const { lifted, error, wanted, chartName, leavingSinceMs } = chart;
  if (chartName === undefined || leavingSinceMs !== undefined || lifted === "released") return false;
  // k0s upgrades an add-on without an exact version at each start, which fails for as long as its nodes are down.
  return isReleaseBehind(chart) || lifted !== undefined || (error !== "" && isExactChartVersion(wanted?.version));
}

/** Creates a check that is called whenever Helm's pending upgrades change, and often while it resolves to true. */
export function createHookGuard(
  host: Host,
  readMask: () => Promise<(text: string) => string>,
): (name: string, chart: ChartState, pending: readonly PendingUpgrade[]) => GuardResult {
  const followed = new Map<string, FollowedAttempt>();
  /** Each chart's last record that needs no new pause. It may stay pending, and outlive the settings that it was for. */
  const handled = new Map<string, string>();

  const lastChanges = new Map<string, { readonly resourceVersion: string | undefined; readonly atMs: number }>();

  async function write(name: string, change: object): GuardResult {
    const patched = await sendChartPatch(host, name, change);
    return patched.ok ? ok(true) : patched;
  }

  const lift = (name: string, chart: ChartState, reason: string): GuardResult =>
    write(name, buildPausePatch(chart, null, { [LIFTED_ANNOTATION]: reason }));

  /**
   * After a success, k0s reconciles once more because of the pause. If its cache still has the old status, it records
   * the pause's error, and any error would make it repeat the upgrade and its hooks when the pause is lifted.
   */
  async function liftAfterSuccess(name: string, chart: ChartState): GuardResult {
    const [{ resourceVersion, wanted, released }, nowMs] = [chart, host.clock.monotonicMs()];
    if (wanted?.version !== released?.version) return lift(name, chart, "released");
    if (isErrorFromPause(chart)) {
      const cleared = await clearChartError(host, name, chart);
      return cleared.ok ? ok(true) : cleared;
    }
    const last = lastChanges.get(name);
    const atMs = last !== undefined && last.resourceVersion === resourceVersion ? last.atMs : nowMs;
    lastChanges.set(name, { resourceVersion, atMs });
    return nowMs - atMs < QUIET_MS ? ok(true) : lift(name, chart, "released");
  }

  async function pauseIfHooksRun(name: string, chart: ChartState, record: PendingUpgrade): GuardResult {
    // The record is read after the Chart. If its attempt ends in between, the Chart changes and the patch fails.
    const attempt = await readUpgradeAttempt(host, record);
    if (!attempt.ok) return attempt;
    if (attempt.value?.isPending !== true) return ok(true);
    if (attempt.value.hooks.length === 0 || isOtherChartVersion(chart.wanted?.version, attempt.value.version)) {
      handled.set(name, record.uid);
      return ok(false);
    }
    const { updated, revision } = chart;
    const pause: UpgradePause = { cause: "", updated, revision, attempt: record.version, isProvisional: true };
    return write(name, buildPausePatch(chart, pause));
  }

  async function collectOutputs({ started, outputs }: FollowedAttempt): Promise<void> {
    for (const hook of started.hooks) {
      const output = await readHookOutput(host, hook, started.sinceMs);
      if (output !== undefined) outputs.set(describeHook(hook), { ...outputs.get(describeHook(hook)), ...output });
    }
  }

  /** Returns whether the hook has failed, or undefined while a hook that has outlived k0s is still running. */
  async function hasHookFailed(chart: ChartState, attempt: RecordedAttempt, hook: UpgradeHook, output?: HookOutput) {
    const state = await readHookState(host, hook);
    if (!state.ok) return state;
    if (state.value === "failed" || state.value === "succeeded") return ok(state.value === "failed");
    if (!isAttemptInterrupted(attempt)) return ok(true);
    if (state.value === "absent") return ok(output?.exitCode !== undefined);
    return ok(host.clock.nowMs() - attempt.sinceMs < helmTimeoutMs(chart.timeout) ? undefined : true);
  }

  async function finalize(name: string, chart: ChartState, attempt: RecordedAttempt, cause: string, log?: string) {
    const mask = await readMask();
    const secrets = findSecretLikeValues("values", attempt.values);
    const hide = (text: string): string => mask(redactKnownSecrets(text, secrets));
    // Secrets are masked first, because a part of one would no longer be found.
    const lines = hide(log ?? "")
      .split(/\r?\n/)
      .filter((line) => line.trim() !== "")
      .slice(-MAX_LOG_LINES)
      .map((line) => escapeControlCharacters(line.replaceAll("\t", "  ")).slice(0, MAX_LOG_LINE_LENGTH).toWellFormed());
    const pause: UpgradePause = {
      cause: escapeControlCharacters(hide(cause).replace(/\s+/g, " ").trim()).slice(0, 2 * MAX_ERROR_LENGTH),
      updated: chart.pause?.updated ?? "",
      revision: chart.revision,
      isChecked: true,
      ...(lines.length > 0 && { log: lines }),
    };
    return write(name, buildPausePatch(chart, pause));
  }

  /** An attempt in which no hook has failed is retried like one without hooks. */
  function retryOrFinalize(name: string, chart: ChartState, attempt: RecordedAttempt): GuardResult {
    if (isAttemptInterrupted(attempt)) return lift(name, chart, "interrupted");
    const nowMs = host.clock.nowMs();
    const sinceMs = Date.parse(chart.lifted ?? "") || nowMs;
    const waitedFor = chart.pause?.cause ?? "";
    if (waitedFor === "" && nowMs - sinceMs < RETRY_GRACE_MS) return lift(name, chart, new Date(sinceMs).toISOString());
    return finalize(name, chart, attempt, waitedFor || attempt.description);
  }

  async function settle(name: string, chart: ChartState, attempt: RecordedAttempt, seen: FollowedAttempt): GuardResult {
    const hook = findUnfinishedHook(attempt);
    if (hook === undefined) return retryOrFinalize(name, chart, attempt);
    await seen.reading;
    const output = seen.outputs.get(describeHook(hook));
    const hasFailed = await hasHookFailed(chart, attempt, hook, output);
    if (!hasFailed.ok) return hasFailed;
    if (hasFailed.value === undefined) return ok(true);
    if (!hasFailed.value) return retryOrFinalize(name, chart, attempt);
    seen.failedAtMs ??= host.clock.monotonicMs();
    if (output?.text === undefined && host.clock.monotonicMs() - seen.failedAtMs < LOG_WAIT_MS) return ok(true);
    const cause = [
      `${describeHook(hook)} failed${output?.exitCode === undefined ? "" : ` with exit code ${output.exitCode}`}`,
      isAttemptInterrupted(attempt) && "k0s was interrupted while it ran",
      output?.exitCode === undefined && (chart.pause?.cause || (!attempt.isPending && attempt.description)),
      output?.text === undefined && "its log could not be read",
    ];
    return finalize(name, chart, attempt, cause.filter(Boolean).join("; "), output?.text);
  }

  async function follow(name: string, chart: ChartState, pause: UpgradePause, released: HelmRelease): GuardResult {
    const hasEnded = chart.updated !== pause.updated;
    if (hasEnded && (chart.error === "" || chart.revision !== pause.revision)) return liftAfterSuccess(name, chart);
    const record = { namespace: released.namespace, release: released.name, version: pause.attempt ?? "" };
    const key = `${pause.attempt} ${pause.updated}`;
    let seen = followed.get(name)?.key === key ? followed.get(name) : undefined;
    const attempt = hasEnded || seen === undefined ? await readUpgradeAttempt(host, record) : ok(seen.started);
    if (!attempt.ok) return attempt;
    if (attempt.value === undefined) return lift(name, chart, "interrupted");
    seen ??= { key, started: attempt.value, outputs: new Map() };
    followed.set(name, seen);
    handled.set(name, attempt.value.uid);
    const current = seen;
    // A kubelet that does not respond must not delay the pause of another add-on.
    seen.reading ??= collectOutputs(seen).finally(() => (current.reading = undefined));
    if (!hasEnded) return ok(true);
    const marked = attempt.value.isPending ? await markAttemptChecked(host, record) : ok(undefined);
    return marked.ok ? settle(name, chart, attempt.value, seen) : marked;
  }

  return async (name, chart, pending) => {
    const { pause, released } = chart;
    if (pause?.isProvisional === true && released !== undefined && chart.leavingSinceMs === undefined)
      return follow(name, chart, pause, released);
    followed.delete(name);
    const record = pending.find((one) => isHelmOperationOfChart(one, chart) && one.uid !== handled.get(name));
    return record !== undefined && pause === undefined && shouldGuard(chart)
      ? pauseIfHooksRun(name, chart, record)
      : ok(false);
  };
}
