/** Reads which workloads the manifest stacks and the Helm releases declare, so that a missing one is noticed. */
import { getValueAtPath } from "../../config/path.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { decodeHelmRelease } from "../charts/deployed.ts";
import { readStackManifests, readStackVersion } from "../manifests/query.ts";
import { type ManifestObject, parseManifestObjects } from "../objects/batch.ts";
import { textAt } from "./fields.ts";
import { CONTROLLER_KINDS, identifyWorkload, type WorkloadIdentity } from "./parse.ts";
import { listAllPages } from "./snapshot.ts";

/** The stacks in which k0s keeps its own workloads, with those that the others depend on first. */
export const K0S_STACKS = ["kuberouter", "calico", "kubeproxy", "coredns", "konnectivity", "metricserver"] as const;

function listWorkloads(objects: readonly ManifestObject[], defaultNamespace: string): readonly WorkloadIdentity[] {
  return objects.flatMap(({ apiVersion, kind, whole }) => {
    const controllerKind = apiVersion === "apps/v1" ? CONTROLLER_KINDS.find((each) => each === kind) : undefined;
    if (controllerKind !== undefined) return identifyWorkload(controllerKind, whole, defaultNamespace);
    const isLasting = (getValueAtPath(whole, ["spec", "restartPolicy"]) ?? "Always") === "Always";
    return apiVersion === "v1" && kind === "Pod" && isLasting ? identifyWorkload(kind, whole, defaultNamespace) : [];
  });
}

/** Creates a reader of a stack's workloads, which parses the stack's files again only after they have changed. */
export function createStackWorkloadReader(host: Host): (stack: string) => Promise<readonly WorkloadIdentity[]> {
  const cache = new Map<string, { readonly version: string; readonly workloads: readonly WorkloadIdentity[] }>();
  return async (stack) => {
    const version = await readStackVersion(host, stack);
    if (cache.get(stack)?.version !== version)
      cache.set(stack, { version, workloads: listWorkloads(await readStackManifests(host, stack), "default") });
    return cache.get(stack)?.workloads ?? [];
  };
}

function parseReleaseWorkloads(secret: unknown): readonly WorkloadIdentity[] {
  const release = decodeHelmRelease(secret);
  // Only the workloads are parsed, because a chart's other objects may take megabytes.
  const texts = (textAt(release, "manifest") ?? "")
    .split(/^---$/m)
    .filter((text) => /\bkind"?: *["']?(?:Deployment|StatefulSet|DaemonSet)\b/.test(text));
  return listWorkloads(texts.flatMap(parseManifestObjects), textAt(release, "namespace") ?? "");
}

/** Reads the workloads of a release's deployed revision. Returns undefined if there is none, or Helm is changing it. */
export async function readReleaseWorkloads(
  host: Host,
  namespace: string,
  name: string,
): Promise<Result<readonly WorkloadIdentity[] | undefined, AppError>> {
  const labelSelector = `owner=helm,name=${name},status notin (superseded,failed)`;
  const revisions = await listAllPages(
    host,
    `/api/v1/namespaces/${namespace}/secrets`,
    (secret) => (textAt(secret, "metadata", "labels", "status") === "deployed" ? parseReleaseWorkloads(secret) : null),
    { labelSelector },
  );
  if (!revisions.ok) return revisions;
  return ok(revisions.value.length === 1 ? (revisions.value[0] ?? undefined) : undefined);
}
