/**
 * Serves the workloads, pods, claims and volumes of a fake cluster over HTTP. A workload has one pod while it is not
 * stopped, and that pod ends and starts at once.
 */
import { getValueAtPath } from "../../config/path.ts";
import { STOP_NODE_LABEL, type StoppableKind } from "../../k0s/applications/model.ts";
import { podSpecPath } from "../../k0s/applications/parse.ts";
import { isMap } from "../../k0s/merge.ts";
import { listPodClaims } from "../../k0s/volumes/pod-claims.ts";
import { listAt, textAt } from "../../k0s/workload/fields.ts";
import { STACK_LABEL } from "../../k0s/workload/model.ts";
import type { HttpClient, HttpRequest } from "../../lib/core/ports.ts";
import { ok } from "../../lib/core/result.ts";
import { matchesSimLabelSelector } from "../qemu/k0s-sim/selector.ts";
import { buildPersistentVolume } from "./fake-volumes-api.ts";

export interface FakeObject {
  readonly kind: string;
  readonly metadata: {
    readonly name: string;
    readonly namespace?: string;
    readonly uid?: string;
    readonly resourceVersion?: string;
    readonly labels?: Readonly<Record<string, string>>;
  };
}

export interface FakeWorkload {
  /** Default: Deployment. */
  readonly kind?: StoppableKind;
  readonly name: string;
  readonly replicas?: number;
  /** By the container's name. */
  readonly images?: Readonly<Record<string, string>>;
  /** The names of the claims in its pod template. */
  readonly claims?: readonly string[];
  /** Merged into the object. */
  readonly patch?: object;
}

export interface FakeApplication {
  readonly name: string;
  /** Default: the application's name. */
  readonly namespace?: string;
  /** Default: add-on. */
  readonly source?: "add-on" | "stack" | "kubectl";
  readonly workloads?: readonly FakeWorkload[];
  /** The node of each claim, by the claim's name. Its volume is `/var/lib/volumes/pvc-CLAIM_NAMESPACE_CLAIM`. */
  readonly claims?: Readonly<Record<string, string>>;
}

const RESOURCE =
  /^\/apis?\/(?:\w+\/)?v1(?:\/namespaces\/([^/]+))?\/(deployments|(?:stateful|daemon|replica)sets|(?:cron)?jobs|pods|persistentvolume(?:claim)?s|secrets)(?:\/([^/]+))?$/;

function applyMergePatch(target: unknown, patch: unknown): unknown {
  if (!isMap(patch)) return patch;
  const before = isMap(target) ? target : {};
  const changed = Object.entries(patch).map(([key, value]) => [key, applyMergePatch(before[key], value)]);
  return Object.fromEntries(
    Object.entries({ ...before, ...Object.fromEntries(changed) }).filter(([, v]) => v !== null),
  );
}

const idOf = ({ kind, metadata }: FakeObject): string => `${kind} ${metadata.namespace ?? ""}/${metadata.name}`;

function buildWorkloadSpec({ kind = "Deployment", name, replicas = 1, images, claims = [] }: FakeWorkload): object {
  const containers = Object.entries(images ?? { [name]: `${name}:1` }).map(([key, image]) => ({ name: key, image }));
  const volumes = claims.map((claimName) => ({ persistentVolumeClaim: { claimName } }));
  const template = { spec: { containers, volumes } };
  if (kind === "CronJob") return { suspend: false, jobTemplate: { spec: { template } } };
  return { template, ...(kind === "Job" ? { suspend: false } : kind !== "DaemonSet" && { replicas }) };
}

function buildPodOf(workload: FakeObject): FakeObject | [] {
  const { kind, metadata } = workload;
  const spec = getValueAtPath(workload, podSpecPath(kind as StoppableKind));
  const isIdle =
    getValueAtPath(workload, ["spec", "replicas"]) === 0 ||
    getValueAtPath(workload, ["spec", "suspend"]) === true ||
    textAt(spec, "nodeSelector", STOP_NODE_LABEL) !== undefined ||
    listAt(workload, "status", "conditions").length > 0;
  if (spec === undefined || kind === "CronJob" || isIdle) return [];
  const owner = { apiVersion: "apps/v1", kind, name: metadata.name, uid: metadata.uid, controller: true };
  const own = { namespace: metadata.namespace, name: `${metadata.name}-0`, ownerReferences: [owner] };
  return { kind: "Pod", metadata: own, spec, status: { phase: "Running" } } as FakeObject;
}

export type FakeApplicationsApi = ReturnType<typeof fakeApplicationsApi>;

export function fakeApplicationsApi() {
  /** By `KIND NAMESPACE/NAME`. */
  const objects = new Map<string, FakeObject>();
  const hooks = {
    /** Runs before each patch from a node, and may return an HTTP status that refuses it. */
    beforePatch: (_id: string): number | void => undefined,
    /** Runs when a patch from a node has ended or started a workload's pod. */
    onPodChange: (_id: string, _isRunning: boolean): void => undefined,
    onChange: (): void => undefined,
  };
  let version = 0;

  /** Creates an object, or merges fields into it. */
  function patch(id: string, fields: object): void {
    const [, kind, namespace, name] = /^(\w+) (.*)\/(.+)$/.exec(id) ?? [];
    const before = objects.get(id) ?? {
      kind,
      metadata: { name, ...(namespace && { namespace }), uid: `uid of ${id}` },
    };
    const stamp = { metadata: { resourceVersion: String((version += 1)) } };
    objects.set(id, applyMergePatch(applyMergePatch(before, fields), stamp) as FakeObject);
    hooks.onChange();
  }

  /** Declaring a workload again acts like a Helm upgrade: it sets replicas and images, and keeps other annotations. */
  function declare({ name, namespace = name, source = "add-on", workloads = [], claims = {} }: FakeApplication): void {
    const annotations = { "meta.helm.sh/release-name": name, "meta.helm.sh/release-namespace": namespace };
    const metadata = { "add-on": { annotations }, stack: { labels: { [STACK_LABEL]: name } }, kubectl: {} }[source];
    for (const [claim, node] of Object.entries(claims)) {
      const [spec, status] = [{ volumeName: `pvc-${claim}` }, { phase: "Bound" }];
      patch(`PersistentVolumeClaim ${namespace}/${claim}`, { metadata, spec, status });
      patch(`PersistentVolume /pvc-${claim}`, buildPersistentVolume(`pvc-${claim}`, `${namespace}/${claim}`, node));
    }
    for (const workload of workloads) {
      const id = `${workload.kind ?? "Deployment"} ${namespace}/${workload.name}`;
      patch(id, { metadata, spec: buildWorkloadSpec(workload) });
      patch(id, workload.patch ?? {});
    }
  }

  const listObjects = (): readonly FakeObject[] => [...objects.values(), ...[...objects.values()].flatMap(buildPodOf)];

  function respond({ url, post }: HttpRequest): readonly [status: number, json: object] | undefined {
    const { pathname, searchParams } = new URL(url);
    const [, namespace, resource, name] = RESOURCE.exec(pathname) ?? [];
    if (resource === undefined) return undefined;
    const items = listObjects().filter(
      ({ kind, metadata }) =>
        `${kind.toLowerCase()}s` === resource &&
        [undefined, metadata.namespace].includes(namespace) &&
        [undefined, metadata.name].includes(name) &&
        matchesSimLabelSelector(metadata.labels, searchParams.get("labelSelector")),
    );
    if (name === undefined) return [200, { items }];
    const [found] = items;
    if (found === undefined || post === undefined) return found === undefined ? [404, {}] : [200, found];
    const [id, fields] = [idOf(found), JSON.parse(post) as FakeObject];
    const refusal = hooks.beforePatch(id);
    if (refusal !== undefined) return [refusal, { message: "refused by the test" }];
    if (![undefined, objects.get(id)?.metadata.resourceVersion].includes(fields.metadata.resourceVersion))
      return [409, {}];
    const wasRunning = listRunning().includes(id);
    patch(id, fields);
    if (listRunning().includes(id) !== wasRunning) hooks.onPodChange(id, !wasRunning);
    return [200, {}];
  }

  /** Lists the workloads that have a pod, as `KIND NAMESPACE/NAME`. */
  const listRunning = (): readonly string[] =>
    [...objects].flatMap(([id, object]) => (Array.isArray(buildPodOf(object)) ? [] : id));

  return {
    objects,
    hooks,
    patch,
    declare,
    listRunning,
    /** Lists the claims that pods use, as `NAMESPACE/NAME`. */
    listMountedClaims: (): readonly string[] =>
      listObjects().flatMap((object) => (object.kind === "Pod" ? listPodClaims(object) : [])),
    /** Returns a client that passes the requests for other resources on. */
    serve:
      (next: HttpClient): HttpClient =>
      async (request) => {
        const [status, json] = respond(request) ?? [];
        return status === undefined
          ? next(request)
          : ok({ url: request.url, status, body: Buffer.from(JSON.stringify(json)) });
      },
  };
}
