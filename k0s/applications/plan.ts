/** Builds the merge patches that stop a workload and start it again. */
import { getValueAtPath } from "../../config/path.ts";
import { parseJson } from "../../lib/core/json.ts";
import { LAST_APPLIED_ANNOTATION } from "../manifests/applied.ts";
import { countAt, listAt, textAt } from "../workload/fields.ts";
import {
  STOP_ANNOTATION,
  STOP_NODE_LABEL,
  type StopHolder,
  type StoppableKind,
  type StopRecord,
  type Workload,
} from "./model.ts";
import { CONTAINER_FIELDS, podSpecPath } from "./parse.ts";

export interface WorkloadPatch {
  /** The resource version makes the patch fail if the workload has changed since it was read. */
  readonly metadata: { readonly resourceVersion: string | undefined; readonly annotations: object };
  /** Absent if only the record changes. */
  readonly spec?: object;
}

const WHEN_SCALED = ["spec", "persistentVolumeClaimRetentionPolicy", "whenScaled"] as const;

const buildMetadata = (object: unknown, record: StopRecord | null): WorkloadPatch["metadata"] => ({
  resourceVersion: textAt(object, "metadata", "resourceVersion"),
  annotations: { [STOP_ANNOTATION]: record && JSON.stringify(record) },
});

/** Nests fields of the pod template's spec as a part of the workload's spec. */
const nestInPodSpec = (kind: StoppableKind, fields: object): object =>
  podSpecPath(kind)
    .slice(1)
    .reduceRight((inner, key) => ({ [key]: inner }), fields);

/** A workload that somebody else has stopped gets no record, so that it is not started afterwards. */
export const needsStop = ({ isStopped, isFinished }: Workload): boolean => !isStopped && !isFinished;

export function planStop({ kind, record }: Workload, object: unknown, { holder, command }: StopHolder): WorkloadPatch {
  const metadata = buildMetadata(object, { holder, command });
  if (kind === "CronJob" || kind === "Job") return { metadata, spec: { suspend: true } };
  if (kind === "DaemonSet")
    return { metadata, spec: nestInPodSpec(kind, { nodeSelector: { [STOP_NODE_LABEL]: "true" } }) };
  const replicas = countAt(object, "spec", "replicas");
  const deletesClaims = textAt(object, ...WHEN_SCALED) === "Delete" || record?.deletesClaims === true;
  return {
    metadata: buildMetadata(object, { holder, command, replicas, ...(deletesClaims && { deletesClaims }) }),
    spec: { replicas: 0, ...(deletesClaims && { persistentVolumeClaimRetentionPolicy: { whenScaled: "Retain" } }) },
  };
}

/** A merge patch replaces a list, so it repeats every container in full. */
function buildContainers({ kind }: Workload, object: unknown, images: Workload["images"]): object {
  // The pod template of a Job is immutable.
  if (kind === "Job") return {};
  const wanted = new Map(Object.entries(images));
  const imageOf = (container: unknown) => wanted.get(textAt(container, "name") ?? "") ?? textAt(container, "image");
  return Object.fromEntries(
    CONTAINER_FIELDS.flatMap((field) => {
      const containers = listAt(object, ...podSpecPath(kind), field);
      if (containers.every((each) => imageOf(each) === textAt(each, "image"))) return [];
      return [[field, containers.map((each) => ({ ...(each as object), image: imageOf(each) }))]];
    }),
  );
}

/**
 * Helm sets the policy itself when it starts a StatefulSet. k0s patches only what has changed in a manifest, so there
 * the manifest decides.
 */
function shouldDeleteClaimsAgain({ record, isStopped }: Workload, object: unknown): boolean {
  const manifest = parseJson(textAt(object, "metadata", "annotations", LAST_APPLIED_ANNOTATION) ?? "");
  const isWanted = manifest === undefined ? isStopped : getValueAtPath(manifest, WHEN_SCALED) === "Delete";
  return record?.deletesClaims === true && isWanted;
}

/** The hook of a Helm operation that has ended stays suspended, because it would migrate the restored data. */
export const isResumable = ({ isStopped, isHelmHook }: Workload): boolean => isStopped && !isHelmHook;

export function planStart(workload: Workload, object: unknown, images: Workload["images"]): WorkloadPatch {
  const { kind, record } = workload;
  const metadata = buildMetadata(object, null);
  const policy = shouldDeleteClaimsAgain(workload, object) && {
    persistentVolumeClaimRetentionPolicy: { whenScaled: "Delete" },
  };
  if (!isResumable(workload)) return { metadata, ...(policy && { spec: policy }) };
  const podSpec = {
    ...buildContainers(workload, object, images),
    ...(kind === "DaemonSet" && { nodeSelector: { [STOP_NODE_LABEL]: null } }),
  };
  const spec = {
    ...(Object.keys(podSpec).length > 0 && nestInPodSpec(kind, podSpec)),
    ...((kind === "CronJob" || kind === "Job") && { suspend: false }),
    ...(record?.replicas !== undefined && { replicas: record.replicas }),
    ...policy,
  };
  return { metadata, spec };
}
