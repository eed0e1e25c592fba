/** Reads an application's workloads and claims from the cluster. Runs on a controller. */
import type { Document } from "../../config/document.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { findClusterObjects } from "../objects/query.ts";
import { type BoundVolume, listBoundVolumes } from "../volumes/bound.ts";
import { parseVolumeDirectory } from "../volumes/model.ts";
import { textAt } from "../workload/fields.ts";
import { listAllPages } from "../workload/snapshot.ts";
import {
  type ApplicationSource,
  type ClusterObject,
  type ClusterObjects,
  formatObjectName,
  STOPPABLE_KINDS,
  type StoppableKind,
  type Workload,
} from "./model.ts";
import { parseClusterObject, parseWorkload } from "./parse.ts";
import { type ApplicationMembers, isBuiltInWorkload, selectApplicationMembers } from "./select.ts";

export interface Application {
  readonly volumes: readonly BoundVolume[];
  readonly otherClaims: readonly string[];
  readonly workloads: readonly Pick<Workload, "id" | "images" | "commandDigest">[];
}

/** An operator may put objects of its own between the one in the chart and the workload. */
const MAX_OWNER_DEPTH = 3;

export function findApplicationSource({ addons, manifests }: Document, name: string): ApplicationSource {
  const addon = addons.find((each) => each.name === name);
  return {
    release: addon && { name, namespace: addon.namespace },
    stack: manifests.find((each) => each.name === name)?.name,
  };
}

export function formatWorkloadsPath(kind: StoppableKind, namespace?: string): string {
  const group = kind === "CronJob" || kind === "Job" ? "batch" : "apps";
  return `/apis/${group}/v1/${namespace === undefined ? "" : `namespaces/${namespace}/`}${kind.toLowerCase()}s`;
}

export async function listWorkloads(host: Host): Promise<Result<readonly Workload[], AppError>> {
  const lists: Workload[][] = [];
  for (const kind of STOPPABLE_KINDS) {
    const listed = await listAllPages(host, formatWorkloadsPath(kind), (each) => parseWorkload(kind, each));
    if (!listed.ok) return listed;
    lists.push(listed.value);
  }
  return ok(lists.flat());
}

export async function listWorkloadsAndClaims(host: Host): Promise<Result<Omit<ClusterObjects, "pods">, AppError>> {
  const workloads = await listWorkloads(host);
  if (!workloads.ok) return workloads;
  const claims = await listAllPages(host, "/api/v1/persistentvolumeclaims", (each) => each);
  return claims.ok ? ok({ workloads: workloads.value, claims: claims.value }) : claims;
}

/** Reads the owners that are neither workloads nor pods, and their owners in turn. */
async function readOperatorObjects(
  host: Host,
  owned: readonly ClusterObject[],
): Promise<Result<readonly ClusterObject[], AppError>> {
  const objects: ClusterObject[] = [];
  for (let [depth, level] = [0, owned]; depth < MAX_OWNER_DEPTH; depth += 1) {
    const wanted = new Map(
      level.flatMap(({ namespace, owners }) =>
        owners
          .filter((owner) => !isBuiltInWorkload(owner) && owner.kind !== "Pod")
          .map(({ apiVersion, kind, name, uid }) => [uid, { apiVersion, kind, namespace, name }] as const),
      ),
    );
    if (wanted.size === 0) break;
    const read = await findClusterObjects(host, [...wanted.values()]);
    if (!read.ok) return read;
    level = read.value.found.map(parseClusterObject);
    objects.push(...level);
  }
  return ok(objects);
}

export async function findApplicationMembers(
  host: Host,
  source: ApplicationSource,
  cluster: Omit<ClusterObjects, "pods">,
): Promise<Result<ApplicationMembers, AppError>> {
  const owners = await readOperatorObjects(host, [...cluster.workloads, ...cluster.claims.map(parseClusterObject)]);
  return owners.ok ? ok(selectApplicationMembers(source, cluster, owners.value)) : owners;
}

export async function readApplication(host: Host, source: ApplicationSource): Promise<Result<Application, AppError>> {
  if (source.release === undefined && source.stack === undefined)
    return ok({ volumes: [], otherClaims: [], workloads: [] });
  const cluster = await listWorkloadsAndClaims(host);
  if (!cluster.ok) return cluster;
  const members = await findApplicationMembers(host, source, cluster.value);
  if (!members.ok) return members;
  const local = await listBoundVolumes(host);
  if (!local.ok) return local;
  const bound = cluster.value.claims
    .filter((claim) => textAt(claim, "status", "phase") === "Bound")
    .map((claim) => formatObjectName(parseClusterObject(claim)))
    .filter((name) => members.value.claims.includes(name));
  const volumes = local.value.filter(
    ({ name, path }) => members.value.claims.includes(name) && parseVolumeDirectory(path) !== undefined,
  );
  return ok({
    volumes,
    otherClaims: bound.filter((claim) => !volumes.some(({ name }) => name === claim)),
    // The Jobs of a CronJob come and go.
    workloads: members.value.workloads
      .filter(({ owners }) => !owners.some(isBuiltInWorkload))
      .map(({ id, images, commandDigest }) => ({ id, images, commandDigest })),
  });
}
