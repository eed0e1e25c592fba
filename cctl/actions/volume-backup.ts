/** Starts a backup, a copy or a check of a node's volumes, and waits for it. */
import type { VolumeBackupAnswer, VolumeBackupBody, VolumeCopySelection } from "../../api/volume-backup.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { collectResults, ok, type Result } from "../../lib/core/result.ts";
import { choosePauseMs, pollUntil } from "../../lib/wait/poll.ts";
import type { CctlContext } from "../cli/context.ts";
import type { NodeClient } from "../client/client.ts";
import { createProgressLine, MAX_NODE_POLL_INTERVAL_MS } from "../shell/follow.ts";
import { reportLostContact } from "../shell/lost-contact.ts";
import { reconnectIntervalMs, reconnectTimeoutMs } from "../client/read-stream.ts";

type Task = VolumeBackupBody["task"];
type TaskResult = Promise<Result<VolumeBackupAnswer, AppError>>;

/** After this long, the node's refusal of a second task ends the wait. */
const BUSY_WAIT = { intervalMs: 2_000, timeoutMs: 30 * 60_000 } as const;

/** Returns the status after the task, or an error if the task failed or was interrupted. */
export async function runVolumeTaskOnNode(
  context: CctlContext,
  client: NodeClient,
  task: Task,
  copy?: VolumeCopySelection,
): TaskResult {
  const started = await client.post("/v1/volume-backup", { task, ...(copy && { copy }) });
  if (!started.ok) return started;
  const show = createProgressLine(context);
  const activity = task === "check" ? "reading and verifying all copies" : "copying the volumes";
  const onPoll = (isResponding: boolean): void =>
    show(isResponding ? activity : `waiting for ${client.label} to respond again`);
  return waitForTask(context, client, { task, id: started.value.json.id, onPoll }).finally(() => show(undefined));
}

interface VolumeToCopy {
  readonly name: string;
  readonly path: string;
}

/** `snapshot` is absent if the volume has no files. */
type CopiedVolume = VolumeToCopy & { readonly snapshot?: string; readonly at: string };

/** Waits for a running task, and then copies some of the node's volumes. */
export async function copyVolumesOnNode(
  context: CctlContext,
  { label, client }: { readonly label: string; readonly client: NodeClient },
  volumes: readonly VolumeToCopy[],
  options: Omit<VolumeCopySelection, "paths">,
  report: (message: string) => void,
): Promise<Result<readonly CopiedVolume[], AppError>> {
  const onWait = (): void => report("waiting for its running backup or check of the volumes");
  await pollUntil(
    context.clock,
    { ...BUSY_WAIT, signal: context.io.signal, onWait },
    () => client.get("/v1/volume-backup"),
    (status) => !status.ok || !status.value.json.isRunning,
  );
  report(`copying ${volumes.map(({ name }) => name).join(", ")}`);
  const paths = volumes.map(({ path }) => path);
  const done = await runVolumeTaskOnNode(context, client, "copy", { paths, ...options });
  if (!done.ok) return fail(done.error.code, `failed to copy the volumes on ${label}`, { cause: done.error });
  const { at = "", volumes: results = [] } = done.value.lastCopy ?? {};
  return collectResults(
    volumes.map(({ name, path }): Result<CopiedVolume, AppError> => {
      const { good, isEmpty } = results.find((result) => result.path === path) ?? {};
      if (isEmpty === true) return ok({ name, path, at });
      if (good === undefined) return fail("backup", `${label} made no copy of ${name}`);
      return ok({ name, path, snapshot: good.snapshot, at: good.at });
    }),
  );
}

/** Returns undefined if the node's document does not back up volumes. */
export async function backUpVolumesIfScheduled(
  context: CctlContext,
  client: NodeClient,
): Promise<Awaited<TaskResult> | undefined> {
  const status = await client.get("/v1/volume-backup");
  if (!status.ok) return status;
  return status.value.json.schedule === undefined ? undefined : runVolumeTaskOnNode(context, client, "backup");
}

async function waitForTask(
  context: CctlContext,
  client: NodeClient,
  { task, id, onPoll }: { readonly task: Task; readonly id: string; readonly onPoll: (isResponding: boolean) => void },
): TaskResult {
  const { clock, io } = context;
  const hint = `see \`cctl volume list ${client.name}\` and \`cctl events ${client.name}\``;
  let respondedAtMs = clock.monotonicMs();
  let hasWaitedForExit = false;
  let isResponding = true;
  while (!io.signal.aborted) {
    onPoll(isResponding);
    const sentAtMs = clock.monotonicMs();
    const response = await client.get("/v1/volume-backup");
    if (io.signal.aborted) break;
    isResponding = response.ok;
    if (response.ok) {
      respondedAtMs = clock.monotonicMs();
      const status = response.value.json;
      const outcome = { backup: status.lastBackup, check: status.lastCheck, copy: status.lastCopy }[task];
      // The unit exits just after it has recorded the outcome, and until then the node would refuse the next task.
      if (outcome?.id === id && status.isRunning && !hasWaitedForExit) hasWaitedForExit = true;
      else if (outcome?.id === id)
        return outcome.problem === undefined
          ? ok(status)
          : fail("backup", `the volume ${task} failed: ${outcome.problem}`);
      if (!status.isRunning)
        return fail("stopped", `the volume ${task} was interrupted on the node`, { hint: `${hint}, then try again` });
    } else if (response.error.code !== "unreachable" || sentAtMs - respondedAtMs > reconnectTimeoutMs) {
      return fail(response.error.code, `failed to follow the volume ${task}`, { cause: response.error, hint });
    } else
      reportLostContact(
        context,
        { client, kind: "backup", sinceMs: respondedAtMs, command: "volume list" },
        reconnectTimeoutMs,
      );
    const pauseMs = choosePauseMs(clock.monotonicMs() - sentAtMs, reconnectIntervalMs, MAX_NODE_POLL_INTERVAL_MS);
    await clock.sleep(pauseMs, io.signal);
  }
  const outlook = isResponding
    ? "continues on the node"
    : "may have been interrupted, because the node does not respond";
  return fail("interrupted", `stopped watching; the volume ${task} ${outlook}`, { hint });
}
