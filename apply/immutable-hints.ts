/** Finds, for a change that an apply refuses as immutable, a way to make it that keeps the node's data. */
import type { FieldChange } from "../api/wire.ts";
import type { Document } from "../config/document.ts";
import { canGrowTo, changesVirtualIp, isClusterAddressField, isEndpointField } from "../diff/growth.ts";
import { isTunnelField, listTunnelChanges } from "../diff/tunnels.ts";
import { MOVE_CLUSTER_HINT } from "./move/plan.ts";

export interface DocumentChange {
  readonly running: Document;
  readonly proposal: Document;
}

const ROLE_BY_RESTORE_HINT =
  "a restore changes the role and keeps the cluster's objects: while k0s runs, run `cctl backup ADDR --file BACKUP`, and once that has succeeded, `cctl reset ADDR --destroy-cluster`, `cctl enroll ADDR` and `cctl restore ADDR BACKUP --config FILE`; volumes stay, unless they are under /var/lib/k0s or on an encrypted system disk";

export const isNewStorage = (field: FieldChange): boolean =>
  /^(?:disks|raid|luks)\[[^\]]+\]$/.test(field.path) && field.old === undefined;

/** Returns undefined if only a reset can make the change. */
export function findImmutableFieldHint(field: FieldChange, change: DocumentChange): string | undefined {
  const { path } = field;
  const { running, proposal } = change;
  if (field.hint !== undefined) return field.hint;
  if (isNewStorage(field))
    return "add it with `cctl disk add ADDR --file FILE`, using a document that changes nothing else";
  if (isTunnelField(listTunnelChanges(running, proposal), path))
    return "to add, remove or change a tunnel that Kubernetes does not run over, run the command again with --tunnel";
  const [, array] = /^raid\[([^\]]+)\]\.devices$/.exec(path) ?? [];
  if (array !== undefined)
    return `to replace a disk, run \`cctl disk replace ADDR ${array}\`; the number of disks is fixed`;
  if (path.startsWith("install.")) return "install the node again to change how it is installed, or undo this change";
  if (path === "cluster.kubeletDirectory")
    return "the kubelet's directory is fixed when a cluster is created, so undo this change, and set the directory in your storage driver's values";
  if (path.startsWith("join.") && running.role === proposal.role)
    return "a node uses join only at its first boot, so undo this change";
  if (isClusterAddressField(path) && changesVirtualIp(running, proposal)) return MOVE_CLUSTER_HINT;
  if (isEndpointField(path) && canGrowTo(running, proposal))
    return "to give the cluster a shared endpoint, put it in the cluster file and run `cctl cluster apply -f FILE --grow`; if all machines move to another subnet, pass `--move all` instead";
  if (
    path === "cluster.endpoint" &&
    running.ha.enabled === proposal.ha.enabled &&
    proposal.cluster.endpoint !== undefined
  )
    return MOVE_CLUSTER_HINT;
  if (path === "storage.type" && proposal.role !== "worker" && running.role !== "worker")
    return `k0s cannot convert a datastore, so set storage.type to ${running.storage.type}; SQLite allows workers, but only one controller`;
  if (path === "role" && running.role === "single" && proposal.role !== "worker") return ROLE_BY_RESTORE_HINT;
  return undefined;
}

/** All controllers must agree on these fields. */
const CLUSTER_WIDE_FIELD = /^(?:network\.(?:podCIDR|serviceCIDR|cni)|ha\b|cluster\.endpoint)/;
/** These fields describe what is written on the data disks, which a plain reset keeps. */
const DISK_FORMAT_FIELD = /^(?:disks|raid|luks)\[[^\]]+\]\.(?:filesystem|level|unlock|passphrase)$/;

/** Describes the reset that the remaining fields need, and how to keep the cluster through it. */
export function describeReset(paths: readonly string[], { running, proposal }: DocumentChange): string {
  const reset = `changing ${paths.join(", ")} requires a reset, which erases the node's Kubernetes data (see \`cctl reset ADDR --dry-run\`)`;
  const isController = running.role !== "worker" && proposal.role !== "worker";
  const shared = paths.filter((path) => running.role !== "single" && CLUSTER_WIDE_FIELD.test(path)).join(", ");
  const onDisk = paths.filter((path) => DISK_FORMAT_FIELD.test(path)).join(", ");
  return [
    reset,
    shared !== "" &&
      `the whole cluster shares ${shared}, so resetting this node alone does not change it for a cluster with other nodes`,
    onDisk !== "" && `a reset keeps the data disks, so ${onDisk} also needs --wipe-disks, which erases all of them`,
    isController &&
      "if this is the only controller, reset it only after `cctl backup ADDR` has succeeded, which needs a running k0s",
  ]
    .filter((part) => part !== false)
    .join("; ");
}
