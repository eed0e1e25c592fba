/** Decides whether a cluster may be restored, and what the operator agrees to with the plan of a restore. */
import { isDeepStrictEqual } from "node:util";
import { refuseIfStaleControllersReachable } from "../../../api/messages/stale-controllers.ts";
import { toBackupClusterId } from "../../../lib/archive/names.ts";
import type { Finding } from "../../../lib/core/finding.ts";
import { formatLabels, runsControlPlane } from "../../engine/model.ts";
import {
  type ApplyRequest,
  type ClusterPlan,
  type ClusterSnapshot,
  type InspectedMachine,
  type PlannedMachine,
  type PlannedRestore,
  isNamedIn,
  needsFirstBoot,
  planProblem,
  problemFromError,
} from "../model.ts";

/** In a restore, every new machine takes the place of the backup's member of its name. */
export function withRestoredReplacements(request: ApplyRequest, machines: readonly InspectedMachine[]): ApplyRequest {
  if (request.restore === undefined) return request;
  const added = machines.flatMap(({ status, machine }) => (status.bootstrapped ? [] : machine.name.toLowerCase()));
  const presumedLost = new Set(added.filter((name) => !request.replace.has(name)));
  return {
    ...request,
    replace: new Set([...request.replace, ...added]),
    restore: { ...request.restore, presumedLost },
  };
}

/** Refuses to reset a machine that has survived, with data that is newer than its copies, unless `--replace` names it. */
export function lintSurvivor({ restore, command }: ApplyRequest, name: string): readonly Finding[] {
  if (restore?.presumedLost?.has(name.toLowerCase()) !== true) return [];
  const message = `the old ${name} is still running, with newer data than any backup, but the file has another machine in its place`;
  const hint = "to keep it, put its address and mac back into the file";
  return [planProblem("alive", message, hint, `to reset and replace it: ${command} --replace ${name}`)];
}

/** Refuses a restore over a controller that has data, and a run without `--restore` in the middle of a restore. */
export function lintRestoreRequest(machines: readonly InspectedMachine[], request: ApplyRequest): readonly Finding[] {
  const controllers = machines.filter(runsControlPlane);
  const [controller] = controllers;
  const restoring = machines.find(({ status }) => status.restore !== undefined);
  if (request.restore === undefined) {
    if (restoring === undefined || controller !== undefined) return [];
    const message = `${restoring.label} is restoring ${restoring.status.restore?.backup}, so it does not create a cluster`;
    const abandon = `to abandon that, run \`cctl reset ${restoring.client.name}\`, or reboot it if it still runs from boot media`;
    return [planProblem("busy", message, abandon, `to continue: ${request.command} --restore`)];
  }
  if (controller === undefined) return [];
  const { backup } = request.restore;
  const restored = controllers.flatMap(({ status }) => status.restore?.backup ?? []);
  if (restored.some((name) => backup === undefined || backup === name || backup.endsWith(`/${name}`))) return [];
  const { name } = controller.client;
  return [
    planProblem(
      "in-service",
      `cannot restore: the cluster is still in service on ${formatLabels(controllers)}, with newer data than any backup`,
      `if it has lost quorum, run \`cctl cluster recover ${name}\``,
      `to replace lost machines, pass --replace NAME instead of --restore`,
      `to return it to a backup, run \`cctl restore ${name} FILE\``,
    ),
  ];
}

export function lintBackupName(backup: PlannedRestore["backup"], cluster: ClusterSnapshot["cluster"]): Finding[] {
  const { name } = backup.manifest.cluster;
  if (name === cluster.name) return [];
  const message = `${backup.name} is a backup of cluster ${name}, but the file describes cluster ${cluster.name}`;
  return [planProblem("other-cluster", message, "choose another backup with --backup, or correct cluster.name")];
}

export function lintRestore({ restore, request, cluster, machines, founder }: ClusterSnapshot): readonly Finding[] {
  if (restore === undefined) return [];
  const { backup, preview } = restore;
  const { id } = backup.manifest.cluster;
  const problems = preview.ok
    ? []
    : [problemFromError({ ...preview.error, message: `${founder}: ${preview.error.message}` })];
  problems.push(...lintBackupName(backup, cluster));
  const strangers = machines.filter(({ status }) => status.clusterID !== undefined && status.clusterID !== id);
  if (strangers.length > 0) {
    const message = `the backup is of cluster ${toBackupClusterId(id)}, but these workers belong to another: ${formatLabels(strangers)}`;
    problems.push(
      planProblem("other-cluster", message, "choose another backup with --backup, or run `cctl reset` on them"),
    );
  }
  const survivors = restore.runningWorkers.flatMap((worker) => lintSurvivor(request, worker.name));
  return [...problems, ...survivors, ...lintOldControllers(restore, request)];
}

function lintOldControllers({ oldControllers }: PlannedRestore, request: ApplyRequest): readonly Finding[] {
  const running = oldControllers.flatMap(({ name, address = name, isRunning }) => (isRunning ? { name, address } : []));
  const alone = refuseIfStaleControllersReachable(running);
  if (!alone.ok) return [problemFromError(alone.error)];
  const poweredOff = request.restore?.poweredOff;
  const names = oldControllers.flatMap((one) =>
    poweredOff === undefined || isNamedIn(poweredOff, one) ? [] : one.name,
  );
  if (names.length === 0) return [];
  const message = `not confirmed as powered off: ${names.join(", ")}; an unreachable controller may still be running the cluster, and --yes does not confirm that it is off`;
  const hint = `check that each is powered off or wiped, then run: ${request.command} --powered-off ${names.join(",")}`;
  return [planProblem("members-silent", message, hint)];
}

/** Lists the backup's Nodes that are not controllers, whose Nodes the restore itself deletes. */
export function listBackedUpWorkers({ backup: { manifest } }: Pick<PlannedRestore, "backup">): readonly string[] {
  const controllers = new Set(manifest.controllers.map(({ name }) => name.toLowerCase()));
  return (manifest.nodes ?? []).filter((name) => !controllers.has(name));
}

/** Returns true if the plan only finishes what the operator has agreed to in the plan of the restore. */
export function continuesRestore(plan: ClusterPlan, agreed: ClusterPlan | undefined): boolean {
  if (agreed?.restore === undefined || plan.nextPlan !== undefined) return false;
  const workers = listBackedUpWorkers(agreed.restore);
  const isAgreed = (one: PlannedMachine): boolean => {
    const before = agreed.machines.find(({ pin }) => pin.fingerprint === one.pin.fingerprint);
    if (before?.label !== one.label) return false;
    if (!needsFirstBoot(one))
      return one.action === "none" || (one.action === before.action && one.text === before.text);
    const disks = before.answer?.firstBoot?.disks ?? [];
    return (
      one.text === before.text &&
      (one.answer?.firstBoot?.disks ?? []).every(
        ({ effect, snapshot }) =>
          effect === "reused" ||
          disks.some((disk) => disk.effect === effect && isDeepStrictEqual(disk.snapshot, snapshot)),
      )
    );
  };
  return plan.machines.every(isAgreed) && plan.departures.every(({ name, isDown }) => isDown && workers.includes(name));
}
