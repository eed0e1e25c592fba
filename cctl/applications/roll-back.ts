/**
 * Takes applications back to their data from before a change. The cluster's record has the stage of each rollback, so the
 * same command continues after an interruption. No data is replaced until the current data has been copied and recorded.
 */
import type { ApplicationChange, RecordedRollback } from "../../api/application-changes.ts";
import type { ApplicationWorkload, DescribedWorkload, StopPodsBody } from "../../api/applications.ts";
import { formatSnapshotId } from "../../api/messages/volume-restore.ts";
import { type AppError, appError, fail, formatErrorOnOneLine } from "../../lib/core/app-error.ts";
import { isSameJson } from "../../lib/core/canonical-json.ts";
import { ok } from "../../lib/core/result.ts";
import { restoreStoppedVolume } from "../actions/restore-stopped-volume.ts";
import { START_LIMIT_MINUTES, planStopPods, requestPodStart, stopPods } from "../actions/stop-pods.ts";
import { type VolumeDataOptions, sendWithPasswords } from "../actions/volume-restore.ts";
import type { Known, LiveNode } from "../engine/model.ts";
import { formatLines } from "../engine/progress.ts";
import { callAnyController } from "../engine/quorum.ts";
import type { Run } from "../engine/run.ts";
import { createProgressLine } from "../shell/follow.ts";
import { copyVolumes, reportCopies } from "./copy.ts";
import {
  type ApplicationPhase,
  type ApplicationPlan,
  type PlannedRestore,
  type PlannedRollback,
  ROLLBACK_HOLDER,
  isUnfinished,
} from "./model.ts";
import { KUBERNETES_RETRY, updateRecord } from "./records.ts";

type Rollback = ApplicationPlan & { readonly rollback: PlannedRollback };
type Done = Promise<Known<unknown>>;

const isRollback = (plan: ApplicationPlan): plan is Rollback => plan.rollback !== undefined;

const isAtStage = ({ rollback }: Rollback, stage: RecordedRollback["stage"]): boolean =>
  rollback.change.rollback.stage === stage;

const formatNames = (plans: readonly ApplicationPlan[]): string => plans.map(({ name }) => name).join(", ");

const toStopBody = ({ name, rollback }: Rollback, command: string): StopPodsBody => ({
  holder: ROLLBACK_HOLDER,
  command,
  application: name,
  claims: rollback.restores.map(({ volume }) => volume.name),
});

/** Dry-runs a rollback, so that a missing snapshot or a pod that cannot be stopped refuses the plan. */
export async function checkRollback(
  run: Pick<Run, "context" | "controllers">,
  plan: ApplicationPlan,
  { command, volumeData }: { readonly command: string; readonly volumeData: VolumeDataOptions },
): Promise<ApplicationPlan> {
  if (!isRollback(plan) || plan.problems.length > 0 || isAtStage(plan, "applying")) return plan;
  const body = toStopBody(plan, command);
  const stopped = await callAnyController(run, (client) => planStopPods(client, body));
  if (!stopped.ok) return { ...plan, problems: [stopped.error] };
  const [restores, problems]: [PlannedRestore[], AppError[]] = [[], []];
  for (const { volume, copy } of plan.rollback.restores) {
    const request = { target: volume.path, snapshot: copy.snapshot, ignoreMounts: true };
    const tried = await sendWithPasswords(run.context, volumeData, (passwords) =>
      volume.machine.client.post("/v1/volume-restore?dryRun=true", { ...request, passwords }),
    );
    if (tried.ok) restores.push({ volume, copy, passwords: tried.value.passwords });
    else problems.push(appError(tried.error.code, `cannot restore ${volume.name}`, { cause: tried.error }));
  }
  const notes = [...plan.notes, ...stopped.value.map((workload) => `${workload}: stopped meanwhile`)];
  return { ...plan, notes, problems, rollback: { ...plan.rollback, restores } };
}

/** Stops at the first failure. */
async function forEach<T>(items: readonly T[], work: (item: T) => Done): Done {
  for (const item of items) {
    const done = await work(item);
    if (!done.ok) return done;
  }
  return ok(undefined);
}

function recordStage(
  run: Run,
  name: string,
  stage: RecordedRollback["stage"],
  more?: Partial<ApplicationChange>,
): Done {
  // An earlier rollback that still has stopped pods ends together with the newest.
  const isEnd = stage === "finished" || stage === "abandoned";
  return updateRecord(run, name, (changes) =>
    changes.map((change, at) =>
      (isEnd || at === 0) && isUnfinished(change)
        ? { ...change, ...more, rollback: { ...change.rollback, stage } }
        : change,
    ),
  );
}

function recordPods(
  { changes, controllers: [controller] }: Run,
  plans: readonly ApplicationPlan[],
  state: string,
): void {
  if (controller !== undefined) changes.set(controller, `pods of ${formatNames(plans)}`, state);
}

/** Each round tries every controller, so that one that is down does not keep the application stopped. */
function retryOnControllers(run: Run, goal: string, retryForMs: number, call: (controller: LiveNode) => Done): Done {
  const show = createProgressLine(run.context);
  const onWait = ({ message }: AppError): void =>
    show(`trying for up to ${retryForMs / 60_000} min to ${goal}: ${message}`);
  return callAnyController(run, (_, controller) => call(controller), { retryForMs, onWait }).finally(() =>
    show(undefined),
  );
}

function start(run: Run, name: string, only?: readonly ApplicationWorkload[]): Done {
  return retryOnControllers(run, "start the pods", START_LIMIT_MINUTES * 60_000, ({ client, label }) => {
    run.report(label, only ? `starting the pods of ${name} that its hooks may need` : `starting the pods of ${name}`);
    return requestPodStart(client, { holder: ROLLBACK_HOLDER, ...(only && { only }) });
  });
}

async function stop(run: Run, plan: Rollback, command: string): Done {
  const { name, rollback } = plan;
  const recorded = rollback.isContinued
    ? ok(undefined)
    : await updateRecord(run, name, (all) => [rollback.change, ...all]);
  if (!recorded.ok) return recorded;
  return retryOnControllers(run, "stop the pods", KUBERNETES_RETRY.retryForMs, ({ client, label }) => {
    run.report(label, `stopping the pods of ${name}`);
    return stopPods(run.context, client, toStopBody(plan, command));
  });
}

async function saveCurrentData(run: Run, plans: readonly Rollback[]): Done {
  const copied = await copyVolumes(
    run,
    plans.flatMap(({ volumes }) => volumes),
  );
  if (!copied.ok) return copied;
  return forEach(plans, ({ name, volumes }) =>
    recordStage(run, name, "restoring", { copies: reportCopies(run, volumes, copied.value) }),
  );
}

/** Undoes rollbacks that have replaced no data. If this fails too, they stay recorded as unfinished. */
async function cancel(run: Run, plans: readonly Rollback[]): Done {
  const started = await start(run, formatNames(plans));
  if (!started.ok) return started;
  return forEach(plans, ({ name }) => updateRecord(run, name, (all) => all.slice(isUnfinished(all[0]) ? 1 : 0)));
}

async function restore(run: Run, { name, rollback }: Rollback): Done {
  const restored = await forEach(rollback.restores, async ({ volume, copy: { snapshot }, passwords = {} }) => {
    const { machine, path } = volume;
    run.report(machine.label, `restoring ${volume.name}`);
    const done = await restoreStoppedVolume(run.context, machine.client, { target: path, snapshot, passwords });
    return run.changes.track(
      machine,
      `${volume.name} restored`,
      `from snapshot ${formatSnapshotId({ id: snapshot })}`,
      done,
    );
  });
  return restored.ok ? recordStage(run, name, "applying") : restored;
}

/**
 * Selects what starts before the old version is applied, because a chart's hooks may need its database. A Deployment
 * with a newer image or command waits, since it might migrate the restored data as it starts.
 */
export function selectEarlyWorkloads({ workloads, rollback }: PlannedRollback["change"]): ApplicationWorkload[] {
  const isUnchanged = (earlier: DescribedWorkload): boolean => workloads.some((now) => isSameJson(now, earlier));
  return rollback.workloads
    .filter(
      (earlier) =>
        earlier.id.startsWith("StatefulSet ") || (earlier.id.startsWith("Deployment ") && isUnchanged(earlier)),
    )
    .map(({ id, images }) => ({ id, images }));
}

export async function executeRestores(run: Run, { applications, command }: ApplicationPhase<"restore-volumes">): Done {
  const plans = applications.filter(isRollback);
  const pending = plans.filter((plan) => !isAtStage(plan, "applying"));
  const unsaved = plans.filter((plan) => isAtStage(plan, "stopping"));
  const stopped = await forEach(pending, (plan) => stop(run, plan, command));
  const saved = stopped.ok && unsaved.length > 0 ? await saveCurrentData(run, unsaved) : stopped;
  if (!saved.ok && unsaved.length === plans.length && (await cancel(run, plans)).ok)
    return fail(saved.error.code, "no data was restored, and the pods were started again", { cause: saved.error });
  const restored = saved.ok ? await forEach(pending, (plan) => restore(run, plan)) : saved;
  if (!restored.ok) {
    const hint = "fix the cause, then run the same command again to continue";
    return fail(restored.error.code, "the rollback of the data is unfinished, and pods may be stopped", {
      cause: restored.error,
      hint,
    });
  }
  const mayRunHooks = plans.some((plan) => plan.mayRunHooks);
  recordPods(run, plans, `${mayRunHooks ? "partly " : ""}stopped until the next \`cctl cluster apply\``);
  if (!mayRunHooks) return ok(undefined);
  return forEach(plans, ({ name, rollback }) => start(run, name, selectEarlyWorkloads(rollback.change)));
}

export async function executeStarts(run: Run, { applications }: ApplicationPhase<"start-pods">): Done {
  const started = await start(run, formatNames(applications));
  if (!started.ok) return started;
  recordPods(run, applications, "started");
  const ended = await forEach(applications, ({ name, abandonsRollback }) =>
    recordStage(run, name, abandonsRollback === true ? "abandoned" : "finished"),
  );
  const volumes = applications.filter(isRollback).flatMap((plan) => plan.volumes);
  if (!ended.ok || volumes.length === 0) return ended;
  // A restore of the machine takes the newest copy, which would be that of the discarded data.
  const copied = await copyVolumes(run, volumes);
  if (!copied.ok) {
    const cause = formatErrorOnOneLine(copied.error);
    const warning = `cctl: warning: the newest copies have the discarded data until \`cctl volume backup\` succeeds: ${cause}`;
    run.context.io.err(formatLines([warning]));
  }
  return ok(undefined);
}
