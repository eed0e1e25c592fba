/**
 * Crashes an operation at every host call, in every crash mode, and runs it again from the durable state. The end state
 * must equal that of an undisturbed run. Each operation defines what counts as equal and what must never happen.
 */
import type { InjectedFault } from "../support/fake-call.ts";
import type { FakeHost } from "../support/fake-host.ts";
import { MachineDied } from "../support/fake-host.ts";
import { createSeededFloatGenerator } from "../qemu/harness/write-log.ts";
import type { UnflushedWriteFate } from "../support/fake-disks/volatile-disk.ts";

export interface CrashTestSubject {
  readonly host: FakeHost;
  /** Runs the operation once. Returns the failure message, or undefined on success. */
  run(): Promise<string | undefined>;
  /** Simulates a power loss and the following boot. */
  powerCut(remains: () => UnflushedWriteFate): void;
  /** Sets how many stages a tool that syncs between stages completes before a power loss interrupts it. */
  tear?(stage: number): void;
  /** Returns the invariant violations observed so far. */
  violations(): readonly string[];
  /** Serializes the durable state that is compared with an undisturbed run. */
  state(): string;
  /** Returns the choices, such as UUIDs, that an interrupted run has made and that later runs must keep. */
  promises(): readonly string[];
  /**
   * Serializes everything that the next boot can depend on. Crashes that leave the same fingerprint are equivalent and
   * are tested once.
   */
  fingerprint(): string;
}

export interface CrashPoint {
  readonly call: number;
  readonly fate: InjectedFault;
  /**
   * What happens to unflushed writes. `alive` keeps all of them, because only the process died and the machine kept
   * running.
   */
  readonly cache: "dropped" | "kept" | "mixed" | "alive";
  readonly stage?: number;
}

export interface CrashTestFailure extends CrashPoint {
  readonly name: string;
  readonly problem: string;
}

export type CrashMode = Omit<CrashPoint, "call">;

export const ALL_CRASH_MODES: readonly CrashMode[] = [
  { fate: "fails", cache: "dropped" },
  { fate: "before", cache: "alive" },
  { fate: "before", cache: "dropped" },
  { fate: "before", cache: "mixed" },
  { fate: "during", cache: "dropped" },
  { fate: "during", cache: "mixed" },
  { fate: "after", cache: "alive" },
  { fate: "after", cache: "dropped" },
  { fate: "after", cache: "kept" },
  { fate: "after", cache: "mixed" },
];

/** The crash modes that are power losses, excluding failed calls and process crashes. */
export const POWER_LOSS_MODES = ALL_CRASH_MODES.filter(({ fate, cache }) => fate !== "fails" && cache !== "alive");

export interface CrashTestReport {
  /** The number of host calls in an undisturbed run. */
  readonly calls: number;
  /** The number of distinct crashes that were tested. */
  readonly deaths: number;
  readonly flaws: readonly CrashTestFailure[];
}

type ReadCache = Map<string, { readonly result: unknown; readonly calls: readonly string[] }>;

/** The hosts of disturbed runs. `point` is set until the recovery starts. */
const disturbedRuns = new WeakMap<FakeHost, { readonly reads: ReadCache; readonly point?: CrashPoint }>();

function injectFault(host: FakeHost, { call, fate }: CrashPoint): void {
  if (fate === "fails") host.failAt(call - host.calls.length);
  else host.dieAt(call - host.calls.length, fate);
}

/**
 * Runs `read`, or reuses its result from an earlier run of the same sweep and only counts its calls. `key` must hold
 * everything that the result depends on. A read that contains the crash point always runs, and is never reused.
 */
export async function reuseRead<T>(
  host: FakeHost,
  key: string,
  read: () => Promise<T>,
  onReuse: () => void,
): Promise<T> {
  const { reads, point } = disturbedRuns.get(host) ?? {};
  const start = host.calls.length;
  const isAhead = point !== undefined && point.call > start;
  const containsFault = (calls: readonly string[]): boolean => isAhead && point.call <= start + calls.length;
  // Calls of the dead process may still arrive during a recovery, so its call counts must not be used to place a fault.
  const cacheKey = `${isAhead} ${key}`;
  const known = reads?.get(cacheKey);
  if (known !== undefined && !containsFault(known.calls)) {
    (host.calls as string[]).push(...known.calls);
    if (isAhead) injectFault(host, point);
    onReuse();
    return known.result as T;
  }
  const result = await read();
  const calls = host.calls.slice(start);
  if (!containsFault(calls)) reads?.set(cacheKey, { result, calls });
  return result;
}

function createCacheFateChooser(cache: CrashPoint["cache"], seed: number): () => UnflushedWriteFate {
  if (cache !== "mixed") return () => (cache === "kept" ? "kept" : "lost");
  const random = createSeededFloatGenerator(seed);
  return () => {
    const chance = random();
    return chance < 0.45 ? "kept" : chance < 0.9 ? "lost" : "torn";
  };
}

/**
 * Crashes the subject at each of its host calls and reports every run that does not recover. With `isControl` (a
 * negative control) it stops at the first failure.
 */
export async function runAtEveryCrashPoint(
  createSubject: (onCall?: () => void) => CrashTestSubject,
  {
    ways = ALL_CRASH_MODES,
    isControl = false,
  }: { readonly ways?: readonly CrashMode[]; readonly isControl?: boolean } = {},
): Promise<CrashTestReport> {
  const fingerprints: string[] = [];
  const reference: CrashTestSubject = createSubject(() => fingerprints.push(reference.fingerprint()));
  const failure = await reference.run();
  if (failure !== undefined) throw new Error(`undisturbed it fails: ${failure}`);
  const calls = fingerprints.length;
  fingerprints.push(reference.fingerprint());
  // Cut the power after the successful run too, because anything reported as done must be durable.
  reference.powerCut(() => "lost");
  const expected = reference.state();
  if (reference.violations().length > 0) throw new Error(`undisturbed: ${reference.violations().join("; ")}`);
  const flaws: CrashTestFailure[] = [];
  const reads: ReadCache = new Map();
  let deaths = 0;
  for (let call = 1; call <= calls; call += 1) {
    // Most calls only read. A crash before, during or after such a call leaves the same state as the previous one, so
    // it is skipped.
    const isNewBefore = fingerprints[call - 1] !== fingerprints[call - 2];
    const isChange = fingerprints[call] !== fingerprints[call - 1];
    for (const [index, mode] of ways.entries()) {
      if (mode.fate !== "fails" && !(mode.fate === "before" ? isNewBefore : isChange)) continue;
      if (mode.fate !== "fails") deaths += 1;
      const point = { call, ...mode };
      const subject = createSubject();
      for (const problem of await crashAndRecover(
        subject,
        point,
        expected,
        call * ALL_CRASH_MODES.length + index,
        reads,
      ))
        flaws.push({ ...point, name: subject.host.calls[call - 1] ?? "", problem });
      if (subject.host.calls[call - 1] !== reference.host.calls[call - 1])
        throw new Error(
          `call ${call} is ${subject.host.calls[call - 1]}, but was ${reference.host.calls[call - 1]} in the undisturbed run`,
        );
      if (isControl && flaws.length > 0) return { calls, deaths, flaws };
    }
  }
  return { calls, deaths, flaws };
}

async function crashAndRecover(
  subject: CrashTestSubject,
  point: CrashPoint,
  expected: string,
  seed: number,
  reads: ReadCache,
): Promise<readonly string[]> {
  const { host } = subject;
  const problems: string[] = [];
  if (point.stage !== undefined) subject.tear?.(point.stage);
  disturbedRuns.set(host, { reads, point });
  injectFault(host, point);
  let isDead = false;
  try {
    const failure = await subject.run();
    if (failure !== undefined && !/\S+ \S+/.test(failure)) problems.push(`it fails without saying why: "${failure}"`);
  } catch (thrown) {
    if (!(thrown instanceof MachineDied)) throw thrown;
    isDead = true;
  }
  disturbedRuns.set(host, { reads });
  const promised = subject.promises();
  // After a failed call or a process crash, the retry happens in the same boot.
  if (isDead && point.cache === "alive") host.respawn();
  else if (isDead) subject.powerCut(createCacheFateChooser(point.cache, seed));
  const failure = await subject.run();
  if (failure !== undefined) problems.push(`the next run fails: ${failure}`);
  subject.powerCut(() => "lost");
  const state = subject.state();
  if (state !== expected) problems.push(`it is not as without: ${describeFirstDifference(expected, state)}`);
  for (const promise of promised)
    if (!subject.promises().includes(promise)) problems.push(`${promise} was chosen anew`);
  problems.push(...subject.violations());
  return problems;
}

function describeFirstDifference(expected: string, found: string): string {
  const [a, b] = [expected.split("\n"), found.split("\n")];
  const at = a.findIndex((line, index) => line !== b[index]);
  return `wanted ${a[at]}, got ${b[at]}`;
}
