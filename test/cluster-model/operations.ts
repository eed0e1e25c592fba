/** What a machine of the model does by itself once a request has started it: an apply, its first boot, and a reset. */
import type { Operation } from "../../api/records.ts";
import type { Document } from "../../config/document.ts";
import { recordRestoreTime } from "../../state/restored.ts";
import {
  type Cluster,
  DURATIONS_MS,
  type Machine,
  type ModelOperation,
  type StoredDocument,
  createFingerprint,
  findOpenOperation,
  hasQuorum,
  isK0sUp,
  listTaints,
  noteFailure,
  powerOff,
  powerOn,
  stopK0s,
  watchQuorum,
  work,
} from "./cluster.ts";
import { readTokenRestoreTime, settleDataDisk } from "./data-disk.ts";
import { recordFirstBoot } from "./record-writes.ts";

/** A machine that is handling a request. */
export interface Target {
  readonly cluster: Cluster;
  readonly machine: Machine;
  readonly requester: Operation["requester"];
}

export interface Change {
  readonly next: StoredDocument;
  readonly subject: "configuration" | "shared settings" | "move";
  readonly restarts: boolean;
  /** The new values of secrets, by name. */
  readonly rotated: readonly (readonly [string, string])[];
  /** The change waits for a decision: after its restart if it is `confirmed`, and before it if it is `coordinated`. */
  readonly mode: "confirmed" | "coordinated" | "direct";
  readonly onConfirmed?: (() => void) | undefined;
}

const TIME_LIMITS_MS = { confirmed: 30 * 60_000, coordinated: 60 * 60_000 };

export const noteRequest = ({ cluster, machine }: Target, kind: string, about = machine): void =>
  void cluster.events.push({ machine: about, kind, isRequested: true });

export const noteOutcome = ({ cluster, machine }: Target, kind: string, about = machine): void =>
  void cluster.events.push({ machine: about, kind, isRequested: false });

const formatSharedSettings = (document: Document | undefined): string =>
  JSON.stringify([document?.manifests, document?.k0s.patch]);

export function startOperation({ cluster, machine, requester }: Target, kind: Operation["kind"]): ModelOperation {
  const id = `${kind}-${cluster.events.length}`;
  const operation: ModelOperation = { id, kind, phase: "running", steps: [], requester, version: "", createdAtMs: 0 };
  machine.operations.unshift(operation);
  return operation;
}

export function stopK0sOnRequest({ cluster, machine }: Target): void {
  // The manual says that the API is down while one of one or two controllers restarts.
  if (cluster.etcd.size > 2) watchQuorum(cluster, `the restart of ${machine.name}`, () => stopK0s(cluster, machine));
  else stopK0s(cluster, machine);
}

export async function restartK0s(target: Target, isRequested: boolean): Promise<void> {
  const { cluster, machine } = target;
  if (isRequested) stopK0sOnRequest(target);
  else stopK0s(cluster, machine);
  await work(cluster, machine, DURATIONS_MS[cluster.etcd.has(machine) ? "controllerRestart" : "workerRestart"]);
  machine.stoppedAtMs = undefined;
}

/** Resolves with the operation once it awaits a decision or has ended. */
export async function startChange(
  target: Target,
  { next, subject, restarts, rotated, mode, onConfirmed }: Change,
): Promise<ModelOperation> {
  const { cluster, machine } = target;
  noteRequest(target, `${subject} sent`);
  const operation = startOperation(target, "apply");
  const end = (isKept: boolean): void => {
    if (isKept) machine.stored = next;
    if (isKept) onConfirmed?.();
    for (const [name, value] of isKept ? rotated : []) machine.secrets.set(name, value);
    [machine.written, machine.recover] = [undefined, undefined];
    operation.phase = isKept ? "succeeded" : "rolled-back";
    noteOutcome(target, isKept ? `${subject} applied` : "rolled back");
  };
  machine.recover = () => end(false);
  await work(cluster, machine, DURATIONS_MS.write);
  machine.written = next;
  if (restarts && mode !== "coordinated") {
    await restartK0s(target, true);
    operation.steps = [{ id: `apply:restart:k0s${next.document.role?.split("+")[0]}`, title: "", state: "done" }];
  }
  if (mode === "direct") {
    end(true);
    return operation;
  }
  const decided = new AbortController();
  const finish = async (isConfirmed: boolean, isRequested: boolean): Promise<void> => {
    decided.abort();
    [machine.decide, operation.phase] = [undefined, "running"];
    if (isRequested) noteRequest(target, isConfirmed ? `${subject} confirmed` : "canceled");
    else noteFailure(cluster, machine);
    if (isConfirmed && mode === "coordinated") checkSharedSettingsAgree(target, next);
    if (restarts && isConfirmed === (mode === "coordinated")) {
      if (!isConfirmed) await work(cluster, machine, DURATIONS_MS.write);
      await restartK0s(target, isRequested);
    }
    end(isConfirmed);
  };
  operation.phase = "awaiting-confirmation";
  machine.decide = (isConfirmed) => finish(isConfirmed, true);
  void work(cluster, machine, TIME_LIMITS_MS[mode], decided.signal).then(() =>
    decided.signal.aborted ? undefined : finish(false, false),
  );
  return operation;
}

/** A controller with other shared settings would revert them as the leader. One that is off cannot be helped. */
function checkSharedSettingsAgree({ cluster, machine }: Target, { document }: StoredDocument): void {
  for (const other of cluster.etcd) {
    const theirs = (other.written ?? other.stored)?.document;
    if (other.isInService && other.isOn && formatSharedSettings(theirs) !== formatSharedSettings(document))
      cluster.violations.push(`${machine.name} started to use shared settings that ${other.name} does not have`);
  }
}

/** Starts the first boot, which waits for a join token if the document has `join`. */
export function startFirstBoot(target: Target): void {
  const { cluster, machine } = target;
  // A first boot that waits for its backup has not started its operation, and takes another document.
  if (machine.restore !== undefined && machine.restore.upload !== "accepted") return;
  const operation = findOpenOperation(machine) ?? startOperation(target, "bootstrap");
  if (machine.dataDisk !== undefined) machine.dataDisk.conflict = undefined;
  const join = async (): Promise<void> => {
    const { stored, restore } = machine;
    if (stored === undefined) throw new Error(`${machine.name} has no document`);
    if (restore !== undefined && restore.upload !== "accepted") return;
    const { role, join: joinBlock } = stored.document;
    // etcd accepts a new member only while all the others are up.
    const canJoin = (): boolean =>
      machine.secrets.has("join-token") && (role === "worker" ? hasQuorum(cluster) : [...cluster.etcd].every(isK0sUp));
    if (joinBlock === undefined && restore === undefined && cluster.etcd.size > 0)
      cluster.violations.push(`${machine.name} created a second cluster`);
    await work(cluster, machine, DURATIONS_MS.join);
    while (joinBlock !== undefined && !canJoin()) await work(cluster, machine, DURATIONS_MS.join);
    if (!settleDataDisk(cluster, machine, stored.document)) {
      [operation.phase, machine.recover] = ["failed", undefined];
      return;
    }
    recordFirstBoot(cluster, machine);
    recordDataDates(target);
    if (restore !== undefined) replaceClusterData(target, restore.name);
    const namesakes = [...cluster.etcd, cluster.nodes.get(machine.name)?.machine ?? machine];
    if (namesakes.some((other) => other !== machine && other.name === machine.name))
      cluster.violations.push(`${machine.name} joined while another member had its name`);
    if (role !== "worker") checkSharedSettingsAgree(target, stored);
    if (role !== "worker") cluster.etcd.add(machine);
    const taints = listTaints(stored);
    if (role !== "controller")
      cluster.nodes.set(machine.name, { machine, cordon: undefined, isDrained: false, taints });
    [machine.isInService, machine.stoppedAtMs, machine.recover] = [true, undefined, undefined];
    operation.phase = "succeeded";
    noteOutcome(target, "joined");
  };
  machine.recover = () => void join();
  machine.recover();
}

function recordDataDates({ cluster, machine: { meta, restore } }: Target): void {
  meta.clear();
  meta.set("in-service-at-ms", String(cluster.time.nowMs()));
  const restoredAtMs = readTokenRestoreTime(cluster);
  if (restore !== undefined) recordRestoreTime(meta, cluster.time.nowMs());
  else if (restoredAtMs !== undefined) meta.set("joined-after-restore", String(restoredAtMs));
}

/** The model has no fencing, so an old controller that runs is a second cluster with the same identity. */
function replaceClusterData({ cluster, machine }: Target, backupName: string): void {
  const { backups, disks } = cluster.ledger;
  for (const other of cluster.etcd)
    if (other.isOn) cluster.violations.push(`${machine.name} restored the cluster while ${other.name} was running it`);
  cluster.etcd.clear();
  // The kubelet of a worker that has survived registers its Node again.
  const survivors = [...cluster.nodes].filter(
    ([, node]) => isK0sUp(node.machine) && disks.get(node.machine)?.clusterId === disks.get(machine)?.clusterId,
  );
  cluster.nodes.clear();
  // A file that the operator passes may have any name.
  const backup = backups.get(backupName) ?? [...backups.values()].at(-1);
  for (const [name, node] of [...(backup?.nodes ?? []), ...survivors])
    if (node.machine.stored?.document.role === "worker") cluster.nodes.set(name, { ...node });
}

export function startReset(target: Target, keepsClaim: boolean): ModelOperation {
  const { cluster, machine } = target;
  noteRequest(target, "reset sent");
  const node = cluster.nodes.get(machine.name);
  if (node?.machine === machine && !node.isDrained) noteOutcome(target, "reset without a drain");
  const operation = startOperation(target, "reset");
  const reset = async (): Promise<void> => {
    await work(cluster, machine, DURATIONS_MS.write);
    watchQuorum(cluster, `the reset of ${machine.name}`, () => {
      if (hasQuorum(cluster) && isK0sUp(machine)) cluster.etcd.delete(machine);
      stopK0s(cluster, machine);
    });
    operation.steps = [{ id: "reset:files", title: "", state: "running" }];
    noteOutcome(target, "reset");
    await work(cluster, machine, 2 * DURATIONS_MS.write);
    Object.assign(machine, { isInService: false, stored: undefined, meshKey: undefined, recover: undefined });
    [machine.operations, machine.isClaimed] = [[], keepsClaim];
    machine.hubKey = undefined;
    machine.secrets.clear();
    cluster.ledger.disks.delete(machine);
    if (!keepsClaim) machine.fingerprint = createFingerprint(cluster);
    powerOff(cluster, machine);
    await work(cluster, machine, DURATIONS_MS.reboot);
    powerOn(machine);
  };
  machine.recover = () => void reset();
  machine.recover();
  return operation;
}
