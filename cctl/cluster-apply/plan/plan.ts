/** Turns a snapshot of the cluster into the list of phases that makes it match its file. */
import { extractClusterWideBlocks } from "../../../config/edit/with-blocks.ts";
import { changesClusterContent } from "../../../diff/cluster-content.ts";
import type { Finding } from "../../../lib/core/finding.ts";
import { planApplicationPhases } from "../../applications/phases.ts";
import { type NodeSnapshot, formatLabels, restartsController, runsControlPlane } from "../../engine/model.ts";
import type { NodeChange, RollingChangePhase } from "../../engine/rolling-change.ts";
import {
  type ApplyPhase,
  type ClusterPlan,
  type ClusterSnapshot,
  type Departure,
  type PlannedMachine,
  isController,
  leavesChangesToNextPlan,
  needsFirstBoot,
  problemFromError,
  toRotateField,
} from "../model.ts";
import { lintConflicts } from "./conflicts.ts";
import { lintGrowth, listGrowingControllers, takesPartInGrowth, withGrowth } from "./grow.ts";
import { changesOnlyNode, updateKubernetesNodes } from "./labels.ts";
import { changesSharedSettings, lintCluster, listStayingControllers } from "./lint.ts";
import { moveMachines, openFirewalls, rebootMovedMachines } from "./move.ts";
import { confirmSecondAddresses, lintClusterMove, moveCluster, releaseKeptAddresses } from "./move-cluster.ts";
import { type InterimDocuments, planInterimDocuments } from "./pulls.ts";
import { addRecoveryKeys } from "./recovery-keys.ts";
import { lintRestore, listBackedUpWorkers } from "./restore.ts";
import { lintSpace } from "./space.ts";
import { addStorage, changesOnlyStorage } from "./storage.ts";
import { toTunnelFields } from "./tunnel.ts";
import { upgradesKubernetes, withK0sChanges } from "./versions.ts";
import { loadWorkerProfile } from "./worker-profile.ts";
import { lintEmptyCluster } from "./empty-cluster.ts";

const DEFAULT_BATCH_SIZE = 10;
/** By default the batches grow so that there are no more than this, which keeps a change within its time limit. */
const MAX_DEFAULT_BATCHES = 20;

export function planCluster(found: ClusterSnapshot): ClusterPlan {
  const snapshot = { ...found, machines: withK0sChanges(found) };
  const nextPlan = findReasonToPlanAgain(snapshot);
  const repairs = [
    // etcd can spare no other controller while it still counts a dead one.
    removeDeadMembers(snapshot),
    rollBackInterruptedChanges(snapshot),
  ];
  const leaving = [
    rebootMovedMachines(snapshot),
    drainLeavingMachines(snapshot),
    copyLeavingVolumes(snapshot),
    resetLeavingMachines(snapshot),
    removeResetMembers(snapshot),
  ];
  const staying = [
    backUpCluster(snapshot),
    // Nodes in service change first, so that they know a new machine as a peer and agree with it on shared settings.
    storeSecrets(snapshot),
    pushImages(snapshot),
    addStorage(snapshot),
    ...changeMachinesInService(snapshot),
    joinNewMachines(snapshot),
    addRecoveryKeys(snapshot),
    updateKubernetesNodes(snapshot),
    loadWorkerProfile(snapshot),
    releaseKeptAddresses(snapshot),
  ];
  const problems = [
    ...snapshot.problems,
    // A plan that resets or moves machines leaves the applications to the next one.
    ...(leavesChangesToNextPlan(nextPlan) ? [] : listApplicationProblems(snapshot)),
    ...[lintCluster, lintGrowth, lintClusterMove, lintRestore, lintEmptyCluster, lintConflicts, lintSpace].flatMap(
      (lint) => lint(snapshot),
    ),
  ];
  const planOf = (...phases: readonly ApplyPhase[]): ClusterPlan => ({
    ...snapshot,
    nextPlan,
    problems,
    phases: phases.filter(({ nodes }) => nodes.length > 0),
  });
  if (nextPlan === "restore") return planOf(pushImages(snapshot), restoreCluster(snapshot, staying));
  // The other changes wait for a plan that knows the machines' new addresses, or their new keys after a reset.
  if (nextPlan === "move") return planOf(...repairs, openFirewalls(snapshot), moveMachines(snapshot));
  if (nextPlan === "interrupted-move") return planOf(...repairs, confirmSecondAddresses(snapshot));
  if (nextPlan === "move-cluster") {
    const { phases, later } = moveCluster(snapshot);
    return { ...planOf(...repairs, ...phases), laterSteps: later };
  }
  if (nextPlan === "reset") return planOf(...repairs, ...leaving);
  return planOf(...repairs, ...leaving, ...staying);
}

function findReasonToPlanAgain(snapshot: ClusterSnapshot): ClusterPlan["nextPlan"] {
  const { machines, members, request, isUnfinished, restore } = snapshot;
  if (restore !== undefined) return "restore";
  // An unconfirmed change hides what is left of a cluster's move, so the operator cannot agree to that yet.
  if (request.movesAll && machines.some(({ pending }) => pending !== undefined)) return "interrupted-move";
  if (machines.some(({ action }) => action === "move")) return request.movesAll ? "move-cluster" : "move";
  if (machines.some(({ action }) => action === "replace")) return "reset";
  if (!members.ok && request.remove.size + request.replace.size > 0) return "members-unknown";
  return isUnfinished === true ? "unfinished" : undefined;
}

const listApplicationProblems = ({ applications = [] }: ClusterSnapshot): readonly Finding[] =>
  applications.flatMap(({ problems }) => problems.map(problemFromError));

const isEtcdMember = ({ member }: Departure): boolean => member?.isController === true;

function removeDeadMembers({ departures }: ClusterSnapshot): ApplyPhase {
  const nodes = departures.filter(({ isDown, member }) => isDown && member !== undefined);
  const steps = [`remove ${formatLabels(nodes)} from the cluster, without a drain`];
  return { kind: "remove-members", nodes, stops: [], steps, repairsControlPlane: nodes.some(isEtcdMember) };
}

function rollBackInterruptedChanges({ machines, departures }: ClusterSnapshot): ApplyPhase {
  const staying = machines.filter(({ move }) => move?.kind !== "unconfirmed");
  const nodes = [...staying, ...departures].flatMap(({ label, client, status, pending }) =>
    client && status && pending ? { label, client, status, pending } : [],
  );
  const steps = [`roll back your unconfirmed change on ${formatLabels(nodes)}`];
  return { kind: "roll-back", nodes, steps, stops: nodes.filter(restartsControllerOnRollback) };
}

const restartsControllerOnRollback = ({ pending }: NodeSnapshot): boolean =>
  pending?.steps.some(({ id, state }) => id === "apply:restart:k0scontroller" && state === "done") === true;

/** Returns true if the machine's pods can end, and have another node to go to. */
export function canDrain({ members, departures }: ClusterSnapshot, { isDown, member }: Departure): boolean {
  const leaving = new Set(departures.map(({ name }) => name));
  const hasTarget =
    members.ok && members.value.some(({ name, node }) => !leaving.has(name) && node?.ready && !node.cordon);
  return !isDown && member?.node?.ready === true && hasTarget;
}

function drainLeavingMachines(snapshot: ClusterSnapshot): ApplyPhase {
  const nodes = snapshot.departures.filter((one) => canDrain(snapshot, one));
  return { kind: "drain", nodes, stops: [], steps: [`drain ${formatOneAtATime(nodes)}`] };
}

function copyLeavingVolumes({ departures }: ClusterSnapshot): ApplyPhase {
  const nodes = departures.filter(
    ({ lastCopy, erasure }) => (lastCopy?.volumes[0] ?? erasure?.copies[0]) !== undefined,
  );
  return { kind: "last-copy", nodes, stops: [], steps: [`copy the volumes of ${formatLabels(nodes)}`] };
}

/** Each controller checks for itself that etcd keeps its quorum without it. */
function resetLeavingMachines({ departures }: ClusterSnapshot): ApplyPhase {
  const nodes = departures.filter(({ reset }) => reset !== undefined);
  return { kind: "reset", nodes, stops: "checked-by-node", steps: [`reset ${formatOneAtATime(nodes)}`] };
}

function removeResetMembers({ departures }: ClusterSnapshot): ApplyPhase {
  const nodes = departures.filter(({ isDown }) => !isDown);
  return { kind: "remove-members", nodes, stops: [], steps: [`remove ${formatLabels(nodes)} from the cluster`] };
}

/** A backup is the only way back from a growth, and from a new minor version of Kubernetes. */
function backUpCluster(snapshot: ClusterSnapshot): ApplyPhase {
  const nodes = snapshot.machines.some(upgradesKubernetes)
    ? listStayingControllers(snapshot).slice(0, 1)
    : listGrowingControllers(snapshot);
  return { kind: "backup", nodes, stops: [], steps: [`back up ${formatLabels(nodes)} to the current directory`] };
}

function storeSecrets({ machines }: ClusterSnapshot): ApplyPhase {
  const nodes = machines.filter(({ status, secrets }) => status.bootstrapped && Object.keys(secrets).length > 0);
  return { kind: "store-secrets", nodes, stops: [], steps: [`store the new secrets on ${formatLabels(nodes)}`] };
}

/** A machine that runs from boot media gets its bundles later, once it is installed. */
function pushImages({ machines }: ClusterSnapshot): ApplyPhase {
  const nodes = machines.filter(({ bundles = [], status }) => bundles.length > 0 && status.setup?.isLive !== true);
  return { kind: "push-images", nodes, stops: [], steps: [`upload the image bundles to ${formatLabels(nodes)}`] };
}

/**
 * Sends every new machine its document, and brings the founder into service. The `later` phases need the restored cluster,
 * so the next plan has them, but the operator agrees to their steps now.
 */
function restoreCluster(
  { machines, founder, request, restore }: ClusterSnapshot,
  later: readonly ApplyPhase[],
): ApplyPhase {
  const leaving = (restore ? listBackedUpWorkers(restore) : []).filter(
    (name) => request.replace.has(name) || request.remove.has(name),
  );
  const steps = [
    `restore the backup on ${founder}`,
    ...(leaving.length === 0 ? [] : [`remove the backup's Nodes of the lost workers: ${leaving.join(", ")}`]),
    ...later.flatMap((phase) => (phase.kind === "push-images" || phase.nodes.length === 0 ? [] : phase.steps)),
  ];
  return { kind: "restore", nodes: machines.filter(needsFirstBoot), stops: [], steps };
}

function toNodeChanges(
  { request }: ClusterSnapshot,
  machines: readonly PlannedMachine[],
  bodyOf: (one: PlannedMachine) => NodeChange["body"],
): readonly NodeChange[] {
  return machines.flatMap((one) => {
    const { label, client, status, answer: plan } = one;
    const body = { ...bodyOf(one), ...(request.acknowledgesPatch && { acknowledge: true }) };
    const spansTwoPhases = changesSharedSettings(one);
    return plan === undefined ? [] : { label, client, status, body, plan, spansTwoPhases, etag: plan.etag ?? "*" };
  });
}

function changeMachinesInService(snapshot: ClusterSnapshot): readonly ApplyPhase[] {
  const { applications = [], request } = snapshot;
  const data = planApplicationPhases(applications, listStayingControllers(snapshot), request.command);
  const shared = [data.restore, changeSharedSettings(snapshot), data.start];
  const interim = planInterimDocuments(snapshot);
  const changes =
    interim === undefined
      ? [...shared, withGrowth(snapshot, changeDocuments(snapshot))]
      : [changeDocuments(snapshot, interim), ...shared];
  return [data.giveUp, data.copy, ...changes];
}

function changeSharedSettings(snapshot: ClusterSnapshot): ApplyPhase {
  const controllers = listStayingControllers(snapshot);
  const nodes = toNodeChanges(snapshot, controllers.filter(changesSharedSettings), ({ text, label, contents = {} }) => {
    const blocks = extractClusterWideBlocks(text);
    if (!blocks.ok) throw new Error(`the rendered document of ${label} is invalid: ${blocks.error.message}`);
    return {
      blocks: blocks.value,
      prune: snapshot.request.prune,
      secrets: contents,
      ...(controllers.length > 1 && { coordinated: true }),
    };
  });
  return {
    kind: "shared-change",
    subject: "add-ons, manifests and k0s settings",
    nodes,
    steps: [`change add-ons, manifests and k0s settings on ${formatLabels(nodes)} together`],
    stops: nodes.filter(restartsController),
  };
}

function changeDocuments(snapshot: ClusterSnapshot, interim?: InterimDocuments): RollingChangePhase {
  const { machines, request } = snapshot;
  const hasOwnChange = (one: PlannedMachine): boolean =>
    !changesSharedSettings(one) || one.answer?.fields.some((field) => !changesClusterContent([field])) === true;
  const isGrowing = takesPartInGrowth(snapshot);
  const changed = machines.filter(
    (one) =>
      (one.action === "change" && hasOwnChange(one) && !changesOnlyNode(one) && !changesOnlyStorage(one)) ||
      isGrowing(one),
  );
  const all = toNodeChanges(snapshot, changed, (one) => ({
    document: interim?.get(one) ?? one.text,
    ...toTunnelFields(one, request),
    ...toRotateField(one.rotate),
  }));
  const holdsVip = ({ status }: NodeChange): number => Number(status.ha?.holder === true);
  const controllers = all.filter(runsControlPlane).toSorted((a, b) => holdsVip(a) - holdsVip(b));
  const workers = all.filter((one) => !runsControlPlane(one));
  const batchSize = request.parallel ?? chooseBatchSize(workers.length);
  const steps =
    workers.length > 1 && batchSize > 1
      ? [
          ...(controllers.length === 0 ? [] : [`change ${formatOneAtATime(controllers)}`]),
          `change ${formatLabels(workers)}, ${workers.length > batchSize ? `${batchSize} at a time` : "together"}`,
        ]
      : [`change ${formatOneAtATime([...controllers, ...workers])}`];
  return {
    kind: "rolling-change",
    subject: "configuration",
    nodes: [...controllers, ...workers],
    steps,
    stops: controllers.filter(restartsController),
    last: "vip-holder",
    batchSize,
    confirmWithin: request.confirmWithin,
  };
}

const chooseBatchSize = (workerCount: number): number =>
  Math.max(DEFAULT_BATCH_SIZE, Math.ceil(workerCount / MAX_DEFAULT_BATCHES));

function joinNewMachines({ machines, founder, restore, expectedCluster }: ClusterSnapshot): ApplyPhase {
  const nodes = machines.filter(needsFirstBoot);
  const joining = nodes.filter(({ machine }) => machine.name !== founder);
  const [controllers, workers] = [joining.filter(isController), joining.filter((one) => !isController(one))];
  const restoring = nodes.filter(({ volumeRestore }) =>
    volumeRestore?.plan.items.some(({ action }) => action === "restore" || action === "overwrite"),
  );
  const founding = expectedCluster
    ? `start the cluster whose datastore is on the reused disk of ${founder}${expectedCluster.hasWorkers ? "" : ", or create one if there is none"}`
    : `create the cluster on ${founder}`;
  const steps = [
    ...(restoring.length === 0 ? [] : [`restore the volume data of ${formatLabels(restoring)}`]),
    ...(founder === undefined || restore !== undefined ? [] : [founding]),
    ...(controllers.length === 0 ? [] : [`join the controllers, one at a time: ${formatLabels(controllers)}`]),
    ...(workers.length === 0 ? [] : [`join the workers: ${formatLabels(workers)}`]),
  ];
  // A controller that has its document may already count as a member, and comes up only if its join goes on.
  const addsController = controllers.length > 0 && controllers.every(({ current }) => current === undefined);
  return { kind: "join", nodes, stops: [], steps, addsController };
}

const formatOneAtATime = (nodes: Parameters<typeof formatLabels>[0]): string =>
  `${formatLabels(nodes)}${nodes.length === 1 ? "" : ", one at a time"}`;
