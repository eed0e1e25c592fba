/**
 * Plans a reset from the machine's state and the node's records. The pure planner returns the steps, and descriptions
 * of what is erased, kept and left behind.
 */
import type { ErasedVolume } from "../../api/volume-backup.ts";
import type { Role } from "../../config/document.ts";
import { describeDisk, describeDiskContent, describeDiskIdentity } from "../../disks/describe.ts";
import { planDiskWipeStep } from "../../disks/plan.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { Disk, DiskIdentity, DiskInventory, OwnedStorage } from "../../lib/core/disk.ts";
import { getDiskName, isSameDisk } from "../../lib/core/disk.ts";
import type { Result } from "../../lib/core/result.ts";
import { formatEtcdLeaveCommand } from "../../k0s/cluster/members.ts";
import { luksDevicePathByUuid } from "../../luks/argv.ts";
import { arrayDevicePath } from "../../raid/argv.ts";
import type {
  RehearsalDirectory,
  ResetErasePhaseStep,
  ClusterExitStep,
  ResetWipeHeadersStep,
  ClusterMembership,
} from "./model.ts";
import type { DocumentMountUnit } from "./mounts.ts";
import { K0S_MOUNT_DIRECTORIES } from "./mounts.ts";
import { checkDisksWipeable } from "./check-wipe.ts";
import { findOwnedDisks } from "./select.ts";
import { type VolumesBeforeReset, planVolumesAfterReset } from "./volumes-plan.ts";

export interface ResetInput {
  readonly hostname: string;
  readonly role?: Role;
  readonly cluster?: string;
  readonly standing: ClusterMembership;
  readonly isWipingDisks: boolean;
  /** Present if the request asks to keep the claim. */
  readonly keepClaim?: { readonly isClaimed: boolean };
  readonly owned: readonly OwnedStorage[];
  readonly inventory: DiskInventory;
  readonly mounts: readonly DocumentMountUnit[];
  /** Present if the volumes in this directory on the system disk are erased. */
  readonly wipedVolumesDirectory?: string | undefined;
  readonly volumes?: VolumesBeforeReset | undefined;
  /** Present if the node runs a rehearsal. `volumes` then lists only the others. */
  readonly rehearsed?: readonly RehearsalDirectory[];
  readonly hasVolumesBlock?: boolean;
  readonly hasLinks?: boolean;
  readonly hasSeedLinks?: boolean;
  readonly hasConsoleAddress?: boolean;
  /** The names of the volumes whose passphrase is stored in a file. */
  readonly passphraseVolumes: readonly string[];
  /** Present if the system partitions are encrypted, in which case the next boot formats them. */
  readonly encryption?: { readonly isUnlockedByTpm: boolean };
}

export interface ResetPlan {
  readonly isKeepingClaim: boolean;
  readonly leave: readonly ClusterExitStep[];
  readonly erase: readonly ResetErasePhaseStep[];
  readonly wipedVolumesDirectory: string | undefined;
  readonly erasedVolumes: readonly ErasedVolume[];
  readonly erased: readonly string[];
  readonly kept: readonly string[];
  /** Descriptions of what the reset does not clean up, on this machine or in the cluster. */
  readonly left: readonly string[];
  /** Descriptions of the steps that are skipped, each with its reason. */
  readonly skipped: readonly string[];
  /** An error if the data disks cannot be wiped as requested. */
  readonly mayWipe: Result<void, AppError>;
}

const USER_FILES = "files that users or pods stored under /srv, /mnt, /opt and /var on the system disk";

/** Returns the reason why a reset cannot keep the claim, or undefined if it can. */
export function findKeepClaimObstacle(node: {
  readonly isClaimed: boolean;
  readonly isClone: boolean;
  readonly isEncrypted: boolean;
}): string | undefined {
  if (node.isClone) return "a clone must not keep the API key pair of the original machine";
  if (node.isEncrypted) return "the encrypted system disk is formatted at the next boot";
  return node.isClaimed ? undefined : "this node is not claimed";
}

export function planReset(input: ResetInput): ResetPlan {
  const { hostname, isWipingDisks, encryption, keepClaim, wipedVolumesDirectory, rehearsed = [] } = input;
  const isClone = input.standing.kind === "clone";
  const { here, strangers, absent } = findOwnedDisks(input.owned, input.inventory);
  const wipes = isWipingDisks
    ? here.map((disk) => planDiskWipeStep(`reset:wipe:${getStepName(disk, here)}`, disk))
    : [];
  const obstacle = keepClaim && findKeepClaimObstacle({ ...keepClaim, isClone, isEncrypted: encryption !== undefined });
  const isKeepingClaim = keepClaim !== undefined && obstacle === undefined;
  const volumes = planVolumesAfterReset(input.volumes, {
    isClone,
    isWipingDisks,
    isWipingVolumes: wipedVolumesDirectory !== undefined,
    isFormattingSystem: encryption !== undefined,
  });
  return {
    isKeepingClaim,
    wipedVolumesDirectory,
    erasedVolumes: volumes.erasedVolumes,
    leave: leaveSteps(input),
    erase: [
      { kind: "reset:stop", id: "reset:stop", title: "stop k0s and every pod" },
      { kind: "reset:unmount", id: "reset:unmount", title: "unmount the filesystems of k0s and the document" },
      { kind: "reset:k0s", id: "reset:k0s", title: "remove k0s and its data from the system disk" },
      ...rehearsalSteps(rehearsed),
      ...wipeVolumesSteps(wipedVolumesDirectory),
      ...(isWipingDisks ? scrubSteps(input.owned, here) : []),
      ...wipes,
      { kind: "reset:files", id: "reset:files", title: "remove overlays, units, timers, keys and the document" },
      {
        kind: "reset:state",
        id: "reset:state",
        title: `erase ${isKeepingClaim ? "the" : "the claim,"} stored documents and records`,
      },
    ],
    erased: [
      `the configuration of node ${hostname}${input.cluster === undefined ? "" : ` in cluster ${input.cluster}`}: its document, rendered files, units, timers, overlay keys and stored secrets`,
      `k0s and its data on the system disk: certificates, the etcd or SQLite datastore, images, pods and their ${input.hasVolumesBlock === true ? "temporary files" : "volumes"}`,
      isKeepingClaim
        ? "events, the audit log and operations"
        : "the claim and its operator CA, the API key pair (the node gets a new fingerprint), events, the audit log and operations",
      ...describeFormatting(input),
      ...(isClone
        ? ["the machine-id, copied from the original machine (a new one is generated at the next boot)"]
        : []),
      ...(input.passphraseVolumes.length === 0
        ? []
        : [`the passphrase files of encrypted volumes: ${input.passphraseVolumes.join(", ")}`]),
      ...(isWipingDisks
        ? here.map((disk) => `data disk ${describeDisk(disk)}, with ${describeDiskUses(disk.identity, input)}`)
        : []),
      ...rehearsed.map(
        ({ name, path }) => `the rehearsal's data ${name === path ? "" : `of volume claim ${name}, `}in ${path}`,
      ),
      ...volumes.erased,
      ...(wipedVolumesDirectory === undefined
        ? []
        : [
            `the data of deleted claims in ${wipedVolumesDirectory}, and the freed blocks of the system disk if it supports discard (most hard disks do not)`,
          ]),
    ],
    kept: [
      `the installed system, both slots, the boot environment${isClone ? "" : ", the machine-id"}`,
      ...(isKeepingClaim
        ? ["the claim and its operator CA, the revocations, and the API key pair (the node keeps its fingerprint)"]
        : []),
      ...(input.hasLinks === true && !isClone
        ? ["the network links and their addresses, until the node gets a new document"]
        : []),
      ...(input.hasConsoleAddress === true && !isClone ? ["the address that was set at the console"] : []),
      ...(input.hasSeedLinks === true && !isClone
        ? [`the addresses from the seed${isKeepingClaim ? "" : ", unless an attached seed has others"}`]
        : []),
      ...(isWipingDisks ? [] : describeKeptStorage(input)),
      ...volumes.kept,
    ],
    left: [
      ...(encryption === undefined ? [USER_FILES] : []),
      ...absent.map(
        (disk) =>
          `data disk ${describeDiskIdentity(disk)}, which is not connected and is not erased: ${describeDiskUses(disk, input)}`,
      ),
      ...strangers.map(
        (disk) =>
          `disk ${describeDisk(disk)}, which is not erased because it contains ${describeDiskContent(disk)} instead of ${describeDiskUses(disk.identity, input)}`,
      ),
      ...describeLeftInCluster(input),
      ...(input.hasSeedLinks === true && isClone
        ? [
            "any attached seed, which is read again: detach the original's, or this machine takes its name and addresses",
          ]
        : []),
    ],
    skipped: [...describeSkipped(input), ...(obstacle === undefined ? [] : [`keeping the claim: ${obstacle}`])],
    mayWipe: checkDisksWipeable(isWipingDisks ? here : [], input.inventory),
  };
}

function describeFormatting({ encryption }: ResetInput): readonly string[] {
  if (encryption === undefined) return [];
  return [
    "the encryption keys and the recovery key of the system disk (the node needs a new recovery key before it accepts a document)",
    `all ${USER_FILES}`,
    ...(encryption.isUnlockedByTpm
      ? []
      : [
          "the machine-id, the network links and the records of kept data disks, unless the node has been bound to its TPM again (this boot needed the recovery key)",
        ]),
  ];
}

function rehearsalSteps(directories: readonly RehearsalDirectory[]): readonly ResetErasePhaseStep[] {
  const paths = directories.flatMap(({ deletes }) => deletes);
  const title = "delete the volumes and named directories of the rehearsal";
  return paths.length === 0 ? [] : [{ kind: "reset:rehearsal", id: "reset:rehearsal", title, paths }];
}

function wipeVolumesSteps(directory: string | undefined): readonly ResetErasePhaseStep[] {
  const title = "delete the volumes on the system disk and discard the freed blocks";
  return directory === undefined ? [] : [{ kind: "reset:volumes", id: "reset:volumes", title, directory }];
}

/** Volumes are scrubbed before arrays, because a volume may be on an array. */
function scrubSteps(owned: readonly OwnedStorage[], here: readonly Disk[]): readonly ResetWipeHeadersStep[] {
  return (["luks", "raid"] as const).flatMap((kind) =>
    owned
      .filter((each) => each.kind === kind)
      .flatMap(({ name, uuid, disks }): ResetWipeHeadersStep[] => {
        const destroys = disks.filter((disk) => here.some((each) => isSameDisk(each.identity, disk)));
        if (destroys.length === 0) return [];
        const [noun, path] =
          kind === "luks" ? ["volume", luksDevicePathByUuid(uuid)] : ["array", arrayDevicePath(uuid)];
        return [
          {
            kind: "reset:scrub",
            id: `reset:scrub:${kind}:${name}`,
            title: `erase ${noun} ${name}`,
            path,
            destroys,
            ...(kind === "luks" ? { volume: { name, uuid } } : {}),
          },
        ];
      }),
  );
}

function leaveSteps({ hostname, role, standing }: ResetInput): readonly ClusterExitStep[] {
  if (standing.kind !== "member") return [];
  const hasKubelet = role === "controller+worker";
  // Kubernetes uses the hostname in lower case.
  const node = hostname.toLowerCase();
  return [
    ...(hasKubelet
      ? [
          {
            kind: "reset:drain",
            id: "reset:drain",
            title: `drain ${hostname} (best effort)`,
            node,
          } as const,
        ]
      : []),
    {
      kind: "reset:leave",
      id: "reset:leave",
      title: `remove member ${standing.member} from etcd`,
      member: standing.member,
      ...(hasKubelet ? { node } : {}),
    },
  ];
}

function describeSkipped({ hostname, role, standing }: ResetInput): readonly string[] {
  const drain = `draining: this node cannot drain itself; first run: cctl drain CONTROLLER --node ${hostname}`;
  switch (standing.kind) {
    case "none":
      return ["draining and leaving etcd: k0s was never installed, or an earlier reset has already started erasing it"];
    case "clone":
      return [
        `draining, leaving etcd and deleting the Node: this is a clone, and ${hostname} in the cluster is the original machine`,
      ];
    case "worker":
      return [drain, "leaving etcd: a worker is not an etcd member"];
    case "last":
      return ["draining and leaving etcd: this is the cluster's only controller"];
    case "gone":
      return ["leaving etcd: this node is no longer a member"];
    case "silent":
      return [`draining and leaving etcd: ${standing.reason}`];
    case "member":
      return role === "controller+worker" ? [] : ["draining: no pods run on a controller without a kubelet"];
    default:
      return standing satisfies never;
  }
}

function describeLeftInCluster({ hostname, standing }: ResetInput): readonly string[] {
  switch (standing.kind) {
    case "worker":
      return [`the Node object ${hostname} in the cluster: kubectl delete node ${hostname}`];
    case "silent":
      return [
        `this node's etcd membership; if other members are still running, remove it with: ${formatEtcdLeaveCommand(hostname)}; kubectl delete node ${hostname}`,
      ];
    case "clone":
    case "none":
    case "last":
    case "gone":
    case "member":
      return [];
    default:
      return standing satisfies never;
  }
}

function describeKeptStorage({ owned, mounts, standing }: ResetInput): readonly string[] {
  const k0sMounts = mounts.filter(({ point }) => K0S_MOUNT_DIRECTORIES.some((directory) => point === directory));
  return [
    ...owned.map(({ kind, name, disks }) => {
      const noun = { disk: "data disk", raid: "array", luks: "encrypted volume" }[kind];
      return `${noun} ${name} on ${disks.map(describeDiskIdentity).join(", ")}: a later document that declares it reuses it with its data`;
    }),
    ...k0sMounts.map(
      ({ point }) =>
        `k0s data on the filesystem mounted at ${point}: a node that reuses that storage starts with this data${standing.kind === "clone" ? ", including the original machine's keys" : ""}, unless it joins a cluster; --wipe-disks erases it`,
    ),
  ];
}

const describeDiskUses = (disk: DiskIdentity, { owned }: ResetInput): string =>
  owned
    .filter(({ disks }) => disks.some((each) => isSameDisk(each, disk)))
    .map(({ kind, name }) => `${{ disk: "disk", raid: "array", luks: "volume" }[kind]} ${name}`)
    .join(", ");

/** Step ids must be unique, but the namespaces of an NVMe disk share their serial. */
function getStepName({ identity }: Disk, disks: readonly Disk[]): string {
  const name = getDiskName(identity) ?? "disk";
  const isShared = disks.filter((each) => getDiskName(each.identity) === name).length > 1;
  return isShared ? `${name}:${identity.byPath ?? identity.wwn}` : name;
}
