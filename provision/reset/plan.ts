/**
 * Plans a reset from the machine's state and the node's records. The pure planner returns the steps, and descriptions
 * of what is erased, kept and left behind.
 */
import type { Role } from "../../config/document.ts";
import { describeDisk, describeDiskIdentity } from "../../disks/describe.ts";
import { planDiskWipeStep } from "../../disks/plan.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { Disk, DiskIdentity, DiskInventory, OwnedStorage } from "../../lib/core/disk.ts";
import { isSameDisk } from "../../lib/core/disk.ts";
import type { Result } from "../../lib/core/result.ts";
import { formatEtcdLeaveCommand } from "../../k0s/cluster/members.ts";
import { luksDevicePathByUuid } from "../../luks/argv.ts";
import { arrayDevicePath } from "../../raid/argv.ts";
import type { ResetEraseStep, ClusterExitStep, ResetScrubStep, ClusterMembership } from "./model.ts";
import type { DocumentMountUnit } from "./mounts.ts";
import { K0S_MOUNT_DIRECTORIES } from "./mounts.ts";
import { checkDisksWipeable } from "./check-wipe.ts";

export interface ResetInput {
  readonly hostname: string;
  readonly role?: Role;
  readonly cluster?: string;
  readonly standing: ClusterMembership;
  readonly isWipingDisks: boolean;
  readonly owned: readonly OwnedStorage[];
  readonly inventory: DiskInventory;
  readonly mounts: readonly DocumentMountUnit[];
  readonly hasLinks?: boolean;
  /** The names of the volumes whose passphrase is stored in a file. */
  readonly passphraseVolumes: readonly string[];
}

export interface ResetPlan {
  readonly leave: readonly ClusterExitStep[];
  readonly erase: readonly ResetEraseStep[];
  readonly erased: readonly string[];
  readonly kept: readonly string[];
  /** Descriptions of what the reset does not clean up, on this machine or in the cluster. */
  readonly left: readonly string[];
  /** Descriptions of the steps that are skipped, each with its reason. */
  readonly skipped: readonly string[];
  /** An error if the data disks cannot be wiped as requested. */
  readonly mayWipe: Result<void, AppError>;
}

export function planReset(input: ResetInput): ResetPlan {
  const { hostname, isWipingDisks } = input;
  const isClone = input.standing.kind === "clone";
  const { here, absent } = findOwnedDisks(input);
  const wipes = isWipingDisks ? here.map((disk) => planDiskWipeStep(`reset:wipe:${diskId(disk.identity)}`, disk)) : [];
  return {
    leave: leaveSteps(input),
    erase: [
      { kind: "reset:stop", id: "reset:stop", title: "stop k0s and every pod" },
      { kind: "reset:unmount", id: "reset:unmount", title: "unmount what k0s and the document mounted" },
      { kind: "reset:k0s", id: "reset:k0s", title: "take k0s off the machine" },
      ...(isWipingDisks ? scrubSteps(input) : []),
      ...wipes,
      { kind: "reset:files", id: "reset:files", title: "remove overlay, units, timers, keys and the document" },
      { kind: "reset:state", id: "reset:state", title: "forget claim, documents and records" },
    ],
    erased: [
      `what makes this machine ${hostname}${input.cluster === undefined ? "" : ` of cluster ${input.cluster}`}: its document, rendered files, units, timers, overlay keys, the secrets that it was given`,
      "k0s with its data: certificates, etcd or its database, images, pods and their volumes on the system's own disk",
      "the claim and its operator CA, the API's key (the node will show another fingerprint), events, audit, operations",
      ...(isClone ? ["the machine-id, which is the original's: the next start makes a new one"] : []),
      ...(input.passphraseVolumes.length === 0
        ? []
        : [`the passphrase files of encrypted volumes: ${input.passphraseVolumes.join(", ")}`]),
      ...(isWipingDisks
        ? here.map((disk) => `data disk ${describeDisk(disk)}, with ${describeDiskUses(disk.identity, input)}`)
        : []),
    ],
    kept: [
      `the installed system, both slots, the boot environment${isClone ? "" : ", the machine-id"}`,
      ...(input.hasLinks === true && !isClone ? ["its links and their addresses, until it is given a document"] : []),
      ...(isWipingDisks ? [] : describeKeptStorage(input)),
    ],
    left: [
      "files that people or pods put below /srv, /mnt, /opt and /var on the system's own disk",
      ...absent.map(
        (disk) => `data disk ${describeDiskIdentity(disk)}, which is not here: ${describeDiskUses(disk, input)}`,
      ),
      ...describeLeftInCluster(input),
    ],
    skipped: describeSkipped(input),
    mayWipe: checkDisksWipeable(isWipingDisks ? here : [], input.inventory),
  };
}

/** Volumes are scrubbed before arrays, because a volume may be on an array. */
function scrubSteps({ owned, inventory }: ResetInput): readonly ResetScrubStep[] {
  return (["luks", "raid"] as const).flatMap((kind) =>
    owned
      .filter((each) => each.kind === kind)
      .flatMap(({ name, uuid, disks }): ResetScrubStep[] => {
        const destroys = disks.filter((disk) => inventory.disks.some((each) => isSameDisk(each.identity, disk)));
        if (destroys.length === 0) return [];
        const [noun, path] =
          kind === "luks" ? ["volume", luksDevicePathByUuid(uuid)] : ["array", arrayDevicePath(uuid)];
        return [
          {
            kind: "reset:scrub",
            id: `reset:scrub:${kind}:${name}`,
            title: `destroy what is in ${noun} ${name}`,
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
            title: `drain ${hostname}, as far as it goes`,
            node,
          } as const,
        ]
      : []),
    {
      kind: "reset:leave",
      id: "reset:leave",
      title: `leave etcd as ${standing.member}`,
      member: standing.member,
      ...(hasKubelet ? { node } : {}),
    },
  ];
}

function describeSkipped({ hostname, role, standing }: ResetInput): readonly string[] {
  const drain = `draining: this node can't move pods by itself; on a controller: kubectl drain ${hostname}`;
  switch (standing.kind) {
    case "none":
      return ["draining and leaving etcd: k0s does not run here"];
    case "clone":
      return [`draining, leaving etcd and deleting the Node: in the cluster ${hostname} is the original`];
    case "worker":
      return [drain, "leaving etcd: a worker is no member"];
    case "last":
      return ["draining and leaving etcd: there is no other node that pods could go to, and no other member"];
    case "gone":
      return ["leaving etcd: it lists this node no more"];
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
        `this node's place in etcd, if other members live: ${formatEtcdLeaveCommand(hostname)}; kubectl delete node ${hostname}`,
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
      return `${noun} ${name} on ${disks.map(describeDiskIdentity).join(", ")}: a document that names it takes it over`;
    }),
    ...k0sMounts.map(
      ({ point }) =>
        `the data of k0s itself on what is mounted at ${point}: a node that gets the same disk starts with them${standing.kind === "clone" ? ", and so with the original's keys" : ""}; --wipe-disks erases them`,
    ),
  ];
}

const describeDiskUses = (disk: DiskIdentity, { owned }: ResetInput): string =>
  owned
    .filter(({ disks }) => disks.some((each) => isSameDisk(each, disk)))
    .map(({ kind, name }) => `${{ disk: "disk", raid: "array", luks: "volume" }[kind]} ${name}`)
    .join(", ");

function findOwnedDisks({ owned, inventory }: ResetInput): {
  readonly here: readonly Disk[];
  readonly absent: readonly DiskIdentity[];
} {
  const recorded = owned
    .flatMap(({ disks }) => disks)
    .filter((disk, index, all) => all.findIndex((other) => isSameDisk(other, disk)) === index);
  const isPresent = (disk: DiskIdentity): boolean => inventory.disks.some((each) => isSameDisk(each.identity, disk));
  return {
    // Never include the system disk or the boot media, whatever a record says.
    here: inventory.disks.filter(
      (disk) => !disk.isSystemDisk && !disk.isBootMedium && recorded.some((each) => isSameDisk(each, disk.identity)),
    ),
    absent: recorded.filter((disk) => !isPresent(disk)),
  };
}

const diskId = ({ serial, wwn, byPath }: DiskIdentity): string => serial ?? wwn ?? byPath ?? "disk";
