/** Decides which workloads and claims belong to an application, and which workloads a stop concerns. */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { findHelmReleaseVolumes } from "../charts/volumes.ts";
import {
  type ApplicationSource,
  type ClusterObject,
  type ClusterObjects,
  formatObjectName,
  type OwnerReference,
  type Pod,
  STOPPABLE_KINDS,
  type Workload,
} from "./model.ts";
import { parseClusterObject } from "./parse.ts";

export interface ApplicationMembers {
  readonly workloads: readonly Workload[];
  /** The claims that it owns or mounts, as `NAMESPACE/NAME`. */
  readonly claims: readonly string[];
}

/** An operator may define a kind with the name of a built-in one. */
export const isBuiltInWorkload = ({ apiVersion, kind }: OwnerReference): boolean =>
  /^(?:apps|batch)\//.test(apiVersion) && STOPPABLE_KINDS.some((each) => each === kind);

/** A Deployment scales its own ReplicaSets, and copies its annotations to them. */
export const isPartOfDeployment = ({ kind, owners }: Workload): boolean =>
  kind === "ReplicaSet" && owners.some((owner) => owner.isController && isBuiltInWorkload(owner));

const mountsClaim = ({ claims, claimPrefixes }: Workload, claim: string): boolean =>
  claims.includes(claim) ||
  claimPrefixes.some((prefix) => claim.startsWith(prefix) && /^\d+$/.test(claim.slice(prefix.length)));

/** `operatorObjects` are the owners of other kinds, through which a workload or claim may belong to the application. */
export function selectApplicationMembers(
  { release, stack }: ApplicationSource,
  cluster: Omit<ClusterObjects, "pods">,
  operatorObjects: readonly ClusterObject[],
): ApplicationMembers {
  const claims = cluster.claims.map(parseClusterObject);
  const all = [...cluster.workloads, ...claims, ...operatorObjects];
  const isDeclared = (object: ClusterObject): boolean =>
    (release !== undefined && object.release === formatObjectName(release)) ||
    (stack !== undefined && object.stack === stack);
  const members = new Set(all.filter(isDeclared).map(({ uid }) => uid));
  for (let known = 0; known < members.size;) {
    known = members.size;
    for (const { uid, owners } of all) if (owners.some((owner) => members.has(owner.uid))) members.add(uid);
  }
  const workloads = cluster.workloads.filter((each) => members.has(each.uid) && !isPartOfDeployment(each));
  const ofRelease = release === undefined ? [] : findHelmReleaseVolumes(release, cluster.claims, []);
  return {
    workloads,
    claims: claims.flatMap((claim) => {
      const name = formatObjectName(claim);
      const isOwned = members.has(claim.uid) || ofRelease.some((each) => each.claim === name);
      return isOwned || workloads.some((workload) => mountsClaim(workload, name)) ? name : [];
    }),
  };
}

/** Returns a function that lists the workloads above a pod, such as its Job and that Job's CronJob. */
function createControllerFinder(workloads: readonly Workload[]): (pod: Pod) => readonly Workload[] {
  const byUid = new Map(workloads.map((workload) => [workload.uid, workload]));
  const findController = (object: ClusterObject | undefined): Workload | undefined =>
    byUid.get(object?.owners.find(({ isController }) => isController)?.uid ?? "");
  return (pod) => [findController(pod), findController(findController(pod))].filter((each) => each !== undefined);
}

const usesAnyClaim = (pod: Pod, claims: readonly string[]): boolean =>
  !pod.hasEnded && pod.claims.some((claim) => claims.includes(claim));

/** Lists the workloads whose template names one of the claims, or that still have an earlier pod on it. */
export function selectClaimUsers({ workloads, pods }: ClusterObjects, claims: readonly string[]): readonly Workload[] {
  const running = new Set(pods.filter((pod) => usesAnyClaim(pod, claims)).flatMap(createControllerFinder(workloads)));
  return workloads.filter(
    (each) => !isPartOfDeployment(each) && (running.has(each) || claims.some((claim) => mountsClaim(each, claim))),
  );
}

/** Lists the pods that must end before the workloads count as stopped and the claims as unused. */
export function selectRemainingPods(
  { workloads, pods }: ClusterObjects,
  targets: readonly Workload[],
  claims: readonly string[],
): readonly Pod[] {
  const listControllers = createControllerFinder(workloads);
  return pods.filter(
    (pod) => usesAnyClaim(pod, claims) || (!pod.hasEnded && listControllers(pod).some((one) => targets.includes(one))),
  );
}

/** Fails if one of the claims has a pod that Corium could not stop, or could not bring back. */
export function checkPodsStoppable(pods: readonly Pod[], claims: readonly string[]): Result<void, AppError> {
  for (const pod of pods.filter((each) => usesAnyClaim(each, claims) && !each.isDeleted)) {
    const owner = pod.owners.find(({ isController }) => isController);
    if (owner !== undefined && isBuiltInWorkload(owner)) continue;
    const uses = `pod ${formatObjectName(pod)} uses ${pod.claims.find((claim) => claims.includes(claim))}`;
    return owner === undefined
      ? fail("pod-unmanaged", `${uses}, and nothing would start it again`, {
          hint: `delete it with \`kubectl delete pod -n ${pod.namespace} ${pod.name}\`, and try again`,
        })
      : fail("pod-unmanaged", `${uses}, and Corium cannot stop its owner, ${owner.kind} ${owner.name}`, {
          hint: "stop the pod through its owner, and try again",
        });
  }
  return ok(undefined);
}

/** A record on a workload that runs again, for example after `kubectl scale`, holds nothing. */
export function checkNotHeldByOther({ id, record, isStopped }: Workload, holder: string): Result<void, AppError> {
  if (record === undefined || record.holder === holder || !isStopped) return ok(undefined);
  return fail("pods-held", `${id} is stopped for another change (${record.holder})`, {
    hint: `finish that change first: ${record.command}`,
  });
}
