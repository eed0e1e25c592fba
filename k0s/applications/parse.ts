/** Keeps the fields of workloads and pods that are needed to stop them and to find their claims. */
import { getValueAtPath } from "../../config/path.ts";
import { canonicalJson } from "../../lib/core/canonical-json.ts";
import { parseJson } from "../../lib/core/json.ts";
import { sha256Of } from "../../lib/core/sha256.ts";
import { listPodClaims } from "../volumes/pod-claims.ts";
import { conditionOf, countAt, listAt, textAt } from "../workload/fields.ts";
import { STACK_LABEL } from "../workload/model.ts";
import {
  type ClusterObject,
  formatObjectName,
  type Pod,
  STOP_ANNOTATION,
  STOP_NODE_LABEL,
  type StoppableKind,
  type StopRecord,
  type Workload,
} from "./model.ts";

export const CONTAINER_FIELDS = ["initContainers", "containers"] as const;
const COMMAND_FIELDS = ["command", "args", "env", "envFrom"] as const;

export const podSpecPath = (kind: StoppableKind): readonly string[] =>
  kind === "CronJob" ? ["spec", "jobTemplate", "spec", "template", "spec"] : ["spec", "template", "spec"];

export function parseClusterObject(object: unknown): ClusterObject {
  const metadata = getValueAtPath(object, ["metadata"]);
  const release = textAt(metadata, "annotations", "meta.helm.sh/release-name");
  return {
    namespace: textAt(metadata, "namespace") ?? "",
    name: textAt(metadata, "name") ?? "",
    uid: textAt(metadata, "uid") ?? "",
    release: release && `${textAt(metadata, "annotations", "meta.helm.sh/release-namespace")}/${release}`,
    stack: textAt(metadata, "labels", STACK_LABEL),
    owners: listAt(metadata, "ownerReferences").map((owner) => ({
      apiVersion: textAt(owner, "apiVersion") ?? "",
      kind: textAt(owner, "kind") ?? "",
      name: textAt(owner, "name") ?? "",
      uid: textAt(owner, "uid") ?? "",
      isController: getValueAtPath(owner, ["controller"]) === true,
    })),
  };
}

export function parseStopRecord(object: unknown): StopRecord | undefined {
  const record = parseJson(textAt(object, "metadata", "annotations", STOP_ANNOTATION) ?? "");
  const [holder, command, replicas] = [
    textAt(record, "holder"),
    textAt(record, "command"),
    countAt(record, "replicas"),
  ];
  if (holder === undefined || command === undefined) return undefined;
  const deletesClaims = getValueAtPath(record, ["deletesClaims"]) === true;
  return { holder, command, ...(replicas > 0 && { replicas }), ...(deletesClaims && { deletesClaims }) };
}

export function isWorkloadStopped(kind: StoppableKind, object: unknown): boolean {
  if (kind === "CronJob" || kind === "Job") return getValueAtPath(object, ["spec", "suspend"]) === true;
  if (kind === "DaemonSet") return textAt(object, ...podSpecPath(kind), "nodeSelector", STOP_NODE_LABEL) !== undefined;
  return countAt(object, "spec", "replicas") === 0;
}

export function parseWorkload(kind: StoppableKind, object: unknown): Workload {
  const common = parseClusterObject(object);
  const { namespace, name } = common;
  const spec = getValueAtPath(object, podSpecPath(kind));
  const containers = CONTAINER_FIELDS.flatMap((field) => listAt(spec, field));
  return {
    ...common,
    id: `${kind} ${formatObjectName(common)}`,
    kind,
    images: Object.fromEntries(containers.map((each) => [textAt(each, "name") ?? "", textAt(each, "image") ?? ""])),
    commandDigest: sha256Of(
      canonicalJson(containers.map((each) => COMMAND_FIELDS.map((field) => listAt(each, field)))),
    ),
    claims: listPodClaims({ metadata: { namespace }, spec }),
    claimPrefixes: listAt(object, "spec", "volumeClaimTemplates").map(
      (template) => `${namespace}/${textAt(template, "metadata", "name")}-${name}-`,
    ),
    isStopped: isWorkloadStopped(kind, object),
    isFinished:
      kind === "Job" && ["Complete", "Failed"].some((type) => textAt(conditionOf(object, type), "status") === "True"),
    isHelmHook: kind === "Job" && textAt(object, "metadata", "annotations", "helm.sh/hook") !== undefined,
    record: parseStopRecord(object),
  };
}

export const parsePod = (pod: unknown): Pod => ({
  ...parseClusterObject(pod),
  claims: listPodClaims(pod),
  isDeleted: textAt(pod, "metadata", "deletionTimestamp") !== undefined,
  hasEnded: ["Succeeded", "Failed"].includes(textAt(pod, "status", "phase") ?? ""),
});
