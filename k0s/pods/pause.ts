/** Pauses the containers that can write to a directory, so that it can be copied as of one point in time. */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { pollUntil } from "../../lib/wait/poll.ts";
import { type DirectoryUser, type DirectoryUserScanner, createDirectoryUserScanner } from "./directory-users.ts";
import { freezeContainers, readContainerStatus, resumeContainers } from "./freezer.ts";

/** This is shorter than the time that containerd needs to start and delete even a container that exits at once. */
const SCAN_INTERVAL_MS = 25;
const CONTAINER_START_WAIT = { intervalMs: 200, timeoutMs: 10_000 } as const;
/** The time for aborted work to end, after the pods have resumed. */
const ABORT_WAIT_MS = 10_000;
const RETRY_HINT = "try again; if it keeps happening, check with kubectl why the pod restarts";

export interface PauseOptions {
  readonly directory: string;
  /** The longest pause. It does not limit the work if there is no container to pause. */
  readonly timeoutMs: number;
}

export interface PauseOutcome<T> {
  readonly value: T;
  /** The time from before the first container froze until the last had resumed, or 0 if there was none. */
  readonly pausedMs: number;
}

interface Writers {
  readonly running: readonly DirectoryUser[];
  /** The IDs of the running containers and of those that have exited. A restarted container gets a new ID. */
  readonly knownIds: ReadonlySet<string>;
}

interface Pause extends PauseOptions, Writers {
  readonly host: Host;
  readonly scan: DirectoryUserScanner;
  readonly deadlineMs: number;
}

/**
 * Runs `work` while no container can write to the directory. After a failure, the caller must discard whatever the work
 * has produced. The containers resume in every case, without waiting for work that ignores its signal.
 */
export async function withPodsPaused<T>(
  host: Host,
  options: PauseOptions,
  work: (signal: AbortSignal) => Promise<Result<T, AppError>>,
): Promise<Result<PauseOutcome<T>, AppError>> {
  const { clock } = host;
  const scan = createDirectoryUserScanner(host, options.directory);
  const find = (): Promise<Result<Writers, AppError>> => findWriters(host, scan);
  const writers = await pollUntil(clock, CONTAINER_START_WAIT, find, (result) => result.ok);
  if (!writers.ok) return writers;

  const { running } = writers.value;
  const hasWriters = running.length > 0;
  const unit = `corium-pause-${host.random.uuid()}.service`;
  const startedMs = clock.monotonicMs();
  const deadlineMs = hasWriters ? startedMs + options.timeoutMs : Infinity;
  const abort = new AbortController();
  let working: Promise<Result<T, AppError>> | undefined;
  let result: Result<T, AppError>;
  let resumed: Result<void, AppError> = ok(undefined);
  try {
    const frozen = hasWriters ? await freezeContainers(host, unit, running, options.timeoutMs) : ok(undefined);
    if (frozen.ok) {
      working = work(abort.signal);
      result = await superviseWork({ ...options, ...writers.value, host, scan, deadlineMs }, working);
    } else result = frozen;
  } finally {
    abort.abort();
    if (hasWriters) resumed = await resumeContainers(host, unit, running);
  }
  const pausedMs = hasWriters ? Math.round(clock.monotonicMs() - startedMs) : 0;
  if (!result.ok && working !== undefined) await clock.sleep(ABORT_WAIT_MS, signalWhenSettled(working));
  if (!resumed.ok) return resumed;
  return result.ok ? ok({ value: result.value, pausedMs }) : result;
}

function signalWhenSettled(promise: Promise<unknown>): AbortSignal {
  const settled = new AbortController();
  void Promise.allSettled([promise]).then(() => settled.abort());
  return settled.signal;
}

async function findWriters(host: Host, scan: DirectoryUserScanner): Promise<Result<Writers, AppError>> {
  const users = await scan();
  if (!users.ok) return users;
  const running: DirectoryUser[] = [];
  for (const user of users.value.filter(({ canWrite }) => canWrite)) {
    const status = await readContainerStatus(host, user);
    if (!status.ok) return status;
    if (status.value === "running") running.push(user);
    else if (status.value === "absent")
      return fail("containerd", `cannot pause container ${user.name}, because runc does not run it`, {
        hint: "use the default RuntimeClass for this pod, or back up without a pause",
      });
    else if (status.value !== "stopped")
      return fail("containerd", `cannot pause container ${user.name}, because its state is "${status.value}"`, {
        hint: "if it stays in that state, delete the pod with kubectl so that it starts again",
      });
  }
  return ok({ running, knownIds: new Set(users.value.map(({ id }) => id)) });
}

/** Returns the work's result if the pause held until the work had ended, and fails as soon as it does not. */
async function superviseWork<T>(pause: Pause, working: Promise<Result<T, AppError>>): Promise<Result<T, AppError>> {
  const { host, directory } = pause;
  const settled = signalWhenSettled(working);
  for (let hasEnded = false; !hasEnded;) {
    await host.clock.sleep(SCAN_INTERVAL_MS, settled);
    hasEnded = settled.aborted;
    if (host.clock.monotonicMs() >= pause.deadlineMs)
      return fail("timeout", `the pause of the pods that use ${directory} timed out after ${pause.timeoutMs / 1000} s`);
    const users = await pause.scan();
    if (!users.ok) return users;
    const started = users.value.find(({ id, canWrite }) => canWrite && !pause.knownIds.has(id));
    if (started !== undefined)
      return fail("containerd", `container ${started.name} started while ${directory} was being copied`, {
        hint: RETRY_HINT,
      });
  }
  const result = await working;
  if (!result.ok) return result;
  for (const container of pause.running) {
    const status = await readContainerStatus(host, container);
    if (!status.ok) return status;
    if (status.value !== "paused")
      return fail("containerd", `container ${container.name} resumed or exited while ${directory} was being copied`, {
        hint: RETRY_HINT,
      });
  }
  return result;
}
