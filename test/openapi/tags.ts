/** Groups the API's operations by their path, so that a route needs no tag of its own. */
import type { OperationId } from "../../api/routes.ts";
import type { RouteDefinition } from "../../supervisor/server/route.ts";

interface ApiTag {
  /** Generators name modules and classes after it. */
  readonly name: string;
  readonly description: string;
  /** The first path segments after /v1. A path that no tag lists belongs to `node`. */
  readonly segments?: readonly string[];
}

export const API_TAGS: readonly ApiTag[] = [
  { name: "node", description: "Status, health, logs, hardware and services" },
  {
    name: "access",
    description: "Claiming, certificates, kubeconfigs and join tokens",
    segments: ["enroll", "ca", "kubeconfig", "kubeconfigs", "join-token", "firewall"],
  },
  { name: "config", description: "The node's document", segments: ["config", "baseline"] },
  { name: "operations", description: "Changes that are running or have finished", segments: ["operations"] },
  {
    name: "lifecycle",
    description: "Installation, power, drain, removal and reset",
    segments: ["install", "lifecycle"],
  },
  {
    name: "cluster",
    description: "etcd, add-ons, container images, the kubelet and the cluster's network",
    segments: ["etcd", "addons", "applications", "handover", "images", "registries", "kubelet", "ha", "overlay"],
  },
  {
    name: "storage",
    description: "Disks, arrays, encryption and free space",
    segments: ["disks", "arrays", "luks", "encryption", "space"],
  },
  {
    name: "backup",
    description: "Backups and restores of the control plane and of volumes",
    segments: ["backup", "restore", "volume-backup", "volume-restore"],
  },
  { name: "upgrade", description: "Releases, rollbacks and the boot loader", segments: ["upgrade", "bootloader"] },
  {
    name: "internal",
    description: "Single steps of cctl's procedures, and calls between nodes; they are not meant to be called alone",
    segments: ["backup-store", "media", "pods", "application-changes"],
  },
];

/** The internal operations that share their first path segment with public ones. */
const INTERNAL_OPERATIONS: readonly OperationId[] = [
  "announce",
  "freeMember",
  "getPodVolumes",
  "greet",
  "moveMember",
  "releaseAddress",
  "releasePodVolumes",
  "releaseUpgradeLease",
  "setTaints",
  "spareController",
  "takeUpgradeLease",
];

export function getRouteTag({ id, path }: RouteDefinition): string {
  if (INTERNAL_OPERATIONS.includes(id)) return "internal";
  return API_TAGS.find(({ segments }) => segments?.includes(path.split("/")[2] ?? ""))?.name ?? "node";
}
