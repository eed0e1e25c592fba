/** Reads the PersistentVolumes that are a directory on one node. */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { parseJson } from "../../lib/core/json.ts";
import type { Host } from "../../lib/core/ports.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { runK0sCommand } from "../call.ts";
import { describeK0sFailure } from "../service/control.ts";
import { GUARDED_PROVISIONER, PROVISIONED_BY_ANNOTATION } from "./keep/model.ts";
import { parseVolumeDirectory } from "./model.ts";

export const HOSTNAME_LABEL = "kubernetes.io/hostname";
const MAX_OUTPUT_BYTES = 64 * 1024 * 1024;

interface NodeSelectorTerm {
  readonly matchExpressions?: readonly { key: string; operator: string; values?: readonly string[] }[];
}

export interface PersistentVolume {
  readonly metadata: {
    readonly name: string;
    readonly resourceVersion?: string;
    readonly creationTimestamp?: string;
    readonly labels?: Readonly<Record<string, string>>;
    readonly annotations?: Readonly<Record<string, string>>;
  };
  readonly spec: {
    readonly local?: { readonly path: string };
    /** A claim can ask the provisioner for this type with an annotation. */
    readonly hostPath?: { readonly path: string };
    readonly capacity?: { readonly storage: string };
    readonly persistentVolumeReclaimPolicy: string;
    readonly claimRef?: { readonly namespace: string; readonly name: string; readonly uid?: string };
    readonly nodeAffinity?: { readonly required?: { readonly nodeSelectorTerms: readonly NodeSelectorTerm[] } };
  };
  readonly status?: { readonly phase?: string };
}

export interface NodeVolume {
  readonly path: string;
  readonly node: string;
}

export async function runKubectl(
  host: Pick<Host, "exec">,
  args: readonly string[],
  stdin?: string,
): Promise<Result<string, AppError>> {
  const options = { maxOutputBytes: MAX_OUTPUT_BYTES, ...(stdin !== undefined && { stdin }) };
  const result = await runK0sCommand(host, ["kubectl", ...args], options);
  return result.exitCode === 0 ? ok(result.stdout) : fail("kubernetes", describeK0sFailure(result));
}

export async function listPersistentVolumes(
  host: Pick<Host, "exec">,
): Promise<Result<readonly PersistentVolume[], AppError>> {
  const message = "failed to list the PersistentVolumes";
  const output = await runKubectl(host, ["get", "persistentvolumes", "-o", "json"]);
  if (!output.ok) return fail("kubernetes", message, { cause: output.error });
  const items = (parseJson(output.value) as { items?: readonly PersistentVolume[] } | undefined)?.items;
  return items === undefined ? fail("kubernetes", `${message}: invalid JSON`) : ok(items);
}

/** Returns undefined unless the volume is a directory, and its affinity is exactly one hostname. */
export function locatePersistentVolume({ spec }: PersistentVolume): NodeVolume | undefined {
  const terms = spec.nodeAffinity?.required?.nodeSelectorTerms ?? [];
  const [rule, ...otherRules] = terms.flatMap(({ matchExpressions = [] }) => matchExpressions);
  if (rule?.key !== HOSTNAME_LABEL || rule.operator !== "In" || otherRules.length > 0) return undefined;
  const [node, ...otherNodes] = rule.values ?? [];
  const path = (spec.local ?? spec.hostPath)?.path;
  return path === undefined || node === undefined || otherNodes.length > 0 ? undefined : { path, node };
}

const isAboutToBeDeleted = ({ metadata, spec, status }: PersistentVolume): boolean =>
  status?.phase === "Released" &&
  spec.persistentVolumeReclaimPolicy === "Delete" &&
  metadata.annotations?.[PROVISIONED_BY_ANNOTATION] !== GUARDED_PROVISIONER;

/** Selects the provisioner's volumes, except those that it is about to delete. */
export const selectClusterVolumes = (volumes: readonly PersistentVolume[]): readonly NodeVolume[] =>
  volumes
    .filter((volume) => !isAboutToBeDeleted(volume))
    .flatMap((volume) => locatePersistentVolume(volume) ?? [])
    .filter(({ path }) => parseVolumeDirectory(path) !== undefined);

/** Lists the provisioner's volumes on all nodes. */
export async function listClusterVolumes(host: Pick<Host, "exec">): Promise<Result<readonly NodeVolume[], AppError>> {
  const listed = await listPersistentVolumes(host);
  return listed.ok ? ok(selectClusterVolumes(listed.value)) : listed;
}
