/** Asks the Kubernetes API which claims are bound to a directory on one node. No program is started. */
import { getValueAtPath } from "../../config/path.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { parseJson } from "../../lib/core/json.ts";
import type { Host } from "../../lib/core/ports.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { requestAsKubelet } from "../membership/query.ts";
import { summarizePod } from "../workload/missing.ts";
import { listAllPages } from "../workload/snapshot.ts";
import { VOLUMES_STORAGE_CLASS } from "./model.ts";
import { type NodeVolume, type PersistentVolume, locatePersistentVolume } from "./persistent-volumes.ts";

export interface BoundVolume extends NodeVolume {
  /** The claim as `NAMESPACE/NAME`. */
  readonly name: string;
}

export interface BoundVolumeWithPods extends BoundVolume {
  /** The pods that use the claim and are meant to keep running, as `NAMESPACE/NAME`. */
  readonly pods: readonly string[];
}

const TIMEOUT_MS = 10_000;

/** A volume stops being `Bound` when its claim is deleted, before the provisioner removes its directory. */
function toBoundVolume(object: unknown): BoundVolume | undefined {
  const volume = object as PersistentVolume;
  if (volume.status?.phase !== "Bound") return undefined;
  const [claim, location] = [volume.spec.claimRef, locatePersistentVolume(volume)];
  return claim && location && { name: `${claim.namespace}/${claim.name}`, ...location };
}

/** Lists the volumes of all nodes. Runs on a controller. */
export async function listBoundVolumes(host: Host): Promise<Result<readonly BoundVolume[], AppError>> {
  const listed = await listAllPages(host, "/api/v1/persistentvolumes", toBoundVolume);
  return listed.ok ? ok(listed.value.flatMap((volume) => volume ?? [])) : listed;
}

/** Lists the volumes of all nodes with their pods. Runs on a controller. */
export async function listBoundVolumesWithPods(host: Host): Promise<Result<readonly BoundVolumeWithPods[], AppError>> {
  const volumes = await listBoundVolumes(host);
  return volumes.ok ? addPods(host, volumes.value) : volumes;
}

/** Adds its pods to each bound volume among `volumes`. Runs on a controller. */
export const findPodsOfVolumes = (host: Host, volumes: readonly PersistentVolume[]): ReturnType<typeof addPods> =>
  addPods(
    host,
    volumes.flatMap((volume) => toBoundVolume(volume) ?? []),
  );

async function addPods(
  host: Host,
  volumes: readonly BoundVolume[],
): Promise<Result<readonly BoundVolumeWithPods[], AppError>> {
  const pods = volumes.length === 0 ? ok([]) : await listAllPages(host, "/api/v1/pods", summarizePod);
  if (!pods.ok) return pods;
  const listUsers = (claim: string): readonly string[] =>
    pods.value.flatMap(({ id, isExpected, claims }) =>
      isExpected && claims.includes(claim) ? id.replace("Pod ", "") : [],
    );
  return ok(volumes.map((volume) => ({ ...volume, pods: listUsers(volume.name) })));
}

/** Returns undefined if the object does not exist, or if no pod on this node uses it any more. */
async function getAsKubelet(host: Host, path: string): Promise<Result<unknown, AppError>> {
  const response = await requestAsKubelet(host, path, TIMEOUT_MS);
  if (response === undefined) return fail("kubernetes", "the kubelet has not joined a cluster");
  if (!response.ok) return response;
  const { status, body } = response.value;
  if (status === 200) return ok(parseJson(new TextDecoder().decode(body)));
  return status === 403 || status === 404
    ? ok(undefined)
    : fail("kubernetes", `failed to get ${path}: status ${status}`);
}

/**
 * Finds the volume of a claim of the default StorageClass. It uses the kubelet's credentials, which may read the claims
 * and volumes of the pods on this node.
 */
export async function queryVolumeOfOwnPod(
  host: Host,
  claim: string,
): Promise<Result<BoundVolume | undefined, AppError>> {
  const [namespace, name] = claim.split("/");
  const found = await getAsKubelet(host, `/api/v1/namespaces/${namespace}/persistentvolumeclaims/${name}`);
  if (!found.ok) return found;
  const [volumeName, storageClass] = ["volumeName", "storageClassName"].map((key) =>
    getValueAtPath(found.value, ["spec", key]),
  );
  if (typeof volumeName !== "string" || storageClass !== VOLUMES_STORAGE_CLASS) return ok(undefined);
  const volume = await getAsKubelet(host, `/api/v1/persistentvolumes/${volumeName}`);
  return volume.ok ? ok(volume.value === undefined ? undefined : toBoundVolume(volume.value)) : volume;
}
