/**
 * Binds a predecessor's PersistentVolumes to this node. A volume's affinity and path are immutable, so the object is
 * deleted and created again, with the same name and claim. Two invariants make that safe to interrupt:
 *
 * 1. A copy of the object is in the node's database before the original is touched.
 * 2. The policy is Retain from before the deletion until the claim is known to exist, so the provisioner erases nothing.
 */
import type { VolumeRestoreScope } from "../../api/volume-restore.ts";
import type { Document } from "../../config/document.ts";
import { K0S_DATA_DIR } from "../../k0s/paths.ts";
import {
  HOSTNAME_LABEL,
  type NodeVolume,
  type PersistentVolume,
  listPersistentVolumes,
  locatePersistentVolume,
  runKubectl,
} from "../../k0s/volumes/persistent-volumes.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { isAtOrBelow } from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { pollUntil } from "../../lib/wait/poll.ts";
import type { NodeStateStore } from "../../state/open.ts";
import { flushFilesystem } from "./put-in-place.ts";
import { listNamedDirectories, toVolumeTarget } from "./select.ts";

interface Ports {
  readonly host: Host;
  readonly state: Pick<NodeStateStore, "meta">;
}

interface Successor {
  readonly document: Document;
  readonly hostname: string;
  /** Names the Nodes whose volumes this node takes over. It is undefined without `backup.volumes`. */
  readonly scope: Pick<VolumeRestoreScope, "nodes"> | undefined;
}

/** The provisioner runs its cleanup on the node that this annotation names. */
const SELECTED_NODE = "local.path.provisioner/selected-node";
/** The API server may refuse requests for a moment after k0s has started. */
const RETRIES = { intervalMs: 3_000, maxAttempts: 10 };

export async function rebindVolumes(ports: Ports, successor: Successor): Promise<Result<void, AppError>> {
  if (successor.scope === undefined) return ok(undefined);
  const attempt = (): Promise<Result<void, AppError>> => rebindAll(ports, successor);
  const result = await pollUntil(ports.host.clock, RETRIES, attempt, (each) => each.ok);
  if (result.ok) return result;
  return fail("kubernetes", `failed to bind the volumes to ${successor.hostname}`, {
    cause: result.error,
    hint: "their data is untouched; run the same command again",
  });
}

async function rebindAll({ host, state: { meta } }: Ports, successor: Successor): Promise<Result<void, AppError>> {
  const listed = await listPersistentVolumes(host);
  if (!listed.ok) return listed;
  const current = new Map(listed.value.map((volume) => [volume.metadata.name, volume]));
  const recorded = JSON.parse(meta.get("volume-rebind") ?? "[]") as readonly PersistentVolume[];
  // A recorded volume wins, because the one in the cluster may have lost its original policy.
  const originals = new Map([...current, ...recorded.map((volume) => [volume.metadata.name, volume] as const)]);
  const moves = [...originals.values()].flatMap((volume) => {
    const to = findNewLocation(volume, successor);
    return to === undefined ? [] : { volume, to };
  });
  if (moves.length === 0) return ok(undefined);
  meta.set("volume-rebind", JSON.stringify(moves.map(({ volume }) => volume)));
  for (const { volume, to } of moves) {
    const moved = await moveVolume(host, volume, to, current.get(volume.metadata.name));
    if (!moved.ok) return moved;
  }
  // SQLite may acknowledge a write before it is on the disk.
  const flushed = await flushFilesystem(host, K0S_DATA_DIR);
  if (flushed.ok) meta.remove("volume-rebind");
  return flushed;
}

function findNewLocation(volume: PersistentVolume, { document, hostname, scope }: Successor): NodeVolume | undefined {
  const from = locatePersistentVolume(volume);
  if (from === undefined || scope?.nodes.includes(from.node) !== true) return undefined;
  const isNamed = listNamedDirectories(document).some((directory) => isAtOrBelow(from.path, directory));
  const path = isNamed ? from.path : toVolumeTarget(document, from.path)?.path;
  const node = hostname.toLowerCase();
  return path === undefined || (path === from.path && node === from.node) ? undefined : { path, node };
}

async function moveVolume(
  host: Host,
  original: PersistentVolume,
  to: NodeVolume,
  current: PersistentVolume | undefined,
): Promise<Result<unknown, AppError>> {
  const object = ["persistentvolume", original.metadata.name];
  const patch = (body: object) => runKubectl(host, ["patch", ...object, "--type=merge", "-p", JSON.stringify(body)]);
  const isMoved = current !== undefined && Bun.deepEquals(locatePersistentVolume(current), to);
  if (current !== undefined && !isMoved) {
    const retained = await patch({ spec: { persistentVolumeReclaimPolicy: "Retain" } });
    const deleted = retained.ok ? await runKubectl(host, ["delete", ...object, "--wait=false"]) : retained;
    // A finalizer holds a bound volume. If there was none, this fails, and the next attempt finds the volume gone.
    const released = deleted.ok ? await patch({ metadata: { finalizers: null } }) : deleted;
    if (!released.ok) return released;
  }
  if (!isMoved) {
    const created = await runKubectl(host, ["create", "-f", "-"], JSON.stringify(buildReplacement(original, to)));
    if (!created.ok) return created;
  }
  const { claimRef, persistentVolumeReclaimPolicy } = original.spec;
  if (claimRef?.uid !== undefined) {
    const claim = ["persistentvolumeclaim", claimRef.name, "-n", claimRef.namespace];
    const uid = await runKubectl(host, ["get", ...claim, "--ignore-not-found", "-o", "jsonpath={.metadata.uid}"]);
    if (!uid.ok || uid.value !== claimRef.uid) return uid;
  }
  return patch({ spec: { persistentVolumeReclaimPolicy } });
}

function buildReplacement({ metadata, spec }: PersistentVolume, { node, path }: NodeVolume): object {
  const { name, labels, annotations = {} } = metadata;
  const matchExpressions = [{ key: HOSTNAME_LABEL, operator: "In", values: [node] }];
  return {
    apiVersion: "v1",
    kind: "PersistentVolume",
    metadata: {
      name,
      labels,
      annotations: { ...annotations, ...(SELECTED_NODE in annotations && { [SELECTED_NODE]: node }) },
    },
    spec: {
      ...spec,
      ...(spec.local ? { local: { ...spec.local, path } } : { hostPath: { ...spec.hostPath, path } }),
      nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions }] } },
      persistentVolumeReclaimPolicy: "Retain",
    },
  };
}
