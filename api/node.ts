/**
 * API types for a node's status. Internal report types are sent to clients unchanged, so fields may be added to them
 * but never changed or removed.
 */
import type { HealthCheck } from "./checks/model.ts";
import type { Role } from "../config/document.ts";
import type { MountReport } from "../disks/mounts.ts";
import type { AddonReport } from "../k0s/charts/report.ts";
import type { WorkloadReport } from "../k0s/workload/model.ts";
import type { WorkerProfileStatus } from "../k0s/worker-profile/model.ts";
import type { K0sStanding } from "../k0s/status.ts";
import type { VipState } from "../k0s/vip/watch.ts";
import type { Hardware } from "../lib/core/hardware.ts";
import type { VolumeReport } from "../luks/model.ts";
import type { RaidArrayStatus } from "../raid/report.ts";
import type { CniHandoverCondition } from "./records.ts";
import type { OverlayReport } from "../wireguard/report.ts";
import type { AutomaticAnswer } from "./auto-upgrade.ts";
import type { BackupStanding } from "./backup.ts";
import type { VolumeBackupStatus } from "./volume-backup.ts";
import type { DatastoreAnswer } from "./datastore.ts";
import type { CareAnswer } from "./disk-health.ts";
import type { SystemEncryptionStatus } from "./encryption.ts";
import type { EtcdAnswer } from "./etcd.ts";
import type { KeptAddress } from "./network.ts";
import type { FilesystemSpace } from "./space.ts";
import type { BootloaderAnswer, UpgradeAnswer } from "./upgrade.ts";
import type { UsageAnswer } from "./usage.ts";
import type { AwaitedRestore, RehearsalStatus } from "./restore.ts";
import type { RestoreConflict } from "./restore-conflict.ts";
import type { SecretEncryptionState } from "../k0s/secret-encryption/model.ts";

export interface HealthAnswer {
  /** Without a verdict, `degraded` means that k0s was down at its last poll, or that a background check is failing. */
  readonly status: "ok" | "degraded" | "maintenance";
  readonly role?: Role;
  readonly version: string;
  /**
   * The health verdict of `GET /v1/node`, present only if requested. In that case `status` is `degraded` unless the
   * verdict is healthy.
   */
  readonly verdict?: NodeAnswer["health"]["verdict"];
  /** A message for each failed health check. Present together with `verdict`. */
  readonly problems?: readonly string[];
}

/** The full status of a node. Unknown values are omitted, never replaced by a placeholder. */
export interface NodeAnswer {
  readonly hostname: string;
  readonly machineID: string;
  readonly bootstrapped: boolean;
  readonly phase: "live" | "maintenance" | "provisioning" | "in-service" | "degraded";
  readonly role?: Role;
  readonly cluster?: string;
  /**
   * The SHA-256 of the cluster's CA certificate, which is the same on all of its nodes and survives a restore. Absent
   * until the node is in service.
   */
  readonly clusterID?: string;
  readonly endpoint?: string;
  /** The MAC addresses of the machine's network interfaces. */
  readonly macAddresses: readonly string[];
  /** The UUID of the mainboard, in lower case. Absent if the firmware has none. */
  readonly systemUUID?: string;
  readonly os: {
    readonly name: string;
    readonly kernel: string;
    readonly booted: {
      readonly slot?: string;
      readonly version: string;
      readonly digest?: string;
      /** The name of an image with added packages, kernel modules or files. Absent for the stock image. */
      readonly variant?: string;
      /** The day of the last commit in the image. */
      readonly builtAt?: string;
      /** The whole days since `builtAt`. Absent on the first day, and while the node's clock is suspect. */
      readonly ageDays?: number;
    };
  };
  /** The upgrade status. Absent on a live (not installed) system. */
  readonly upgrade?: UpgradeAnswer;
  readonly automatic?: AutomaticAnswer;
  readonly machine?: Hardware;
  /** Resource usage. Absent if it could not be read. */
  readonly usage?: UsageAnswer;
  readonly kubernetes?: K0sStanding;
  /** The health of etcd. Present only on a controller that runs etcd, and only while its own member responds. */
  readonly etcd?: EtcdAnswer;
  /** The datastore's size and alarms, at most a minute old. Present only on a controller that can read them. */
  readonly datastore?: DatastoreAnswer;
  readonly health: {
    /** Sums up `checks`. Most checks start only once the node is in service, so read it together with `phase`. */
    readonly verdict: "healthy" | "degraded" | "unhealthy";
    readonly uptimeSeconds: number;
    readonly checks: readonly HealthCheck[];
  };
  readonly management: { readonly claimedBy?: string; readonly unauthenticated?: boolean };
  readonly storage: {
    readonly arrays: readonly ArrayAnswer[];
    readonly mounts: readonly MountReport[];
    /** The free space and inodes of each filesystem that Corium has mounted. Absent on the live system. */
    readonly space?: readonly FilesystemSpace[];
    /** Disk health: scrub, trim and SMART results. Absent until the disks have been checked for the first time. */
    readonly care?: CareAnswer;
    /** The encrypted volumes. Absent if the node has none. */
    readonly volumes?: readonly VolumeReport[];
  };
  /**
   * What Secure Boot verified at this boot: with `debian-keys`, the boot loader and the kernel; with `owner-keys`, also
   * the initramfs, the root image and the kernel arguments. Absent on a machine that booted through BIOS.
   */
  readonly secureBoot?: "off" | "debian-keys" | "owner-keys";
  /** Absent unless the state and data partitions are encrypted. */
  readonly encryption?: SystemEncryptionStatus;
  /** Absent until the node is in service and the running slot is marked good. */
  readonly bootloader?: BootloaderAnswer;
  readonly overlay: readonly OverlayReport[];
  /** Present from when the node keeps its address from a previous subnet, until it is released or that subnet returns. */
  readonly keptAddress?: KeptAddress;
  /** Present if the node is the rehearsal of a restore. It then reports no `clusterID`. */
  readonly rehearsal?: RehearsalStatus;
  /** The node's nftables rules. Absent if it has neither a `firewall` block nor an overlay. */
  readonly firewall?: FirewallAnswer;
  readonly ha?: {
    readonly vip: string;
    /** True if this node currently holds the virtual IP. */
    readonly holder?: boolean;
    /**
     * The MAC addresses of other machines that responded for the virtual IP in the last probe. Absent if no probe was
     * sent.
     */
    readonly others?: readonly string[];
    /**
     * The state of the virtual IP, confirmed by two checks. `contested`: more than one machine holds it. `unheld`: no
     * machine responds for it.
     */
    readonly state?: VipState;
  };
  /** The status of handing the CNI over to GitOps. Absent if the node's document configures no handover. */
  readonly handover?: {
    readonly status: CniHandoverCondition["status"];
    readonly reason: CniHandoverCondition["reason"];
    readonly message: string;
    readonly since: string;
    readonly stack?: string;
    /** The directory that holds the stack's manifest files after the handover. */
    readonly keptAt?: string;
    /** Describes what happens until the handover is complete. */
    readonly warning?: string;
  };
  /** The cluster's add-ons, as seen by a controller. Absent if there are none or they have not been checked yet. */
  readonly addons?: readonly AddonReport[];
  /** The watched workloads that are not ready. Absent on a worker, in a rehearsal and with the simulator. */
  readonly workloads?: WorkloadReport;
  /** Whether the kubelet has loaded the cluster's worker profile. Absent without a kubelet, or if it is unknown. */
  readonly workerProfile?: WorkerProfileStatus;
  /** How a controller's datastore holds the Secrets. Absent if none is encrypted and none will be. */
  readonly secretEncryption?: SecretEncryptionState;
  /** The status of scheduled backups. Absent if the node's document schedules none. */
  readonly backup?: BackupStanding;
  /** The volumes and their copies. Absent if the document has neither `volumes` nor `backup.volumes`. */
  readonly volumeBackup?: VolumeBackupStatus;
  readonly config: {
    readonly state: "unconfigured" | "in-sync" | "pending" | "drifted";
    readonly reasons: readonly string[];
    /** Those of `reasons` that no failed health check reports. Absent on 0.2.2. */
    readonly otherReasons?: readonly string[];
    /** While the state is `unconfigured`, the role from a document that the node has received but not applied yet. */
    readonly givenRole?: Role;
    /** A digest of the cluster-wide settings. It is equal on controllers whose documents agree on those settings. */
    readonly clusterDigest?: string;
  };
  /** The node's certificates and their expiry dates. */
  readonly certificates: readonly {
    /** The certificate's purpose, such as `api`, `operator CA`, `k0s server`, `etcd peer` or `kubelet client`. */
    readonly name: string;
    readonly path?: string;
    readonly notAfter: string;
    /** Days until expiry, according to the node's clock. Negative once the certificate has expired. */
    readonly daysLeft: number;
    /** Describes who renews the certificate and when. */
    readonly renewal: string;
  }[];
  /** The progress of the installation or first boot. Absent once the node is in service. */
  readonly setup?: {
    /** True if the machine runs from the ISO or from the network. */
    readonly isLive: boolean;
    /** `idle`: the node needs a claim or a document. */
    readonly state: "idle" | "waiting" | "running" | "failed" | "done";
    /** What the node is doing or waiting for. */
    readonly message?: string;
    /** Explains a wait, as lines of text. */
    readonly details?: readonly string[];
    /** The cause of a failure, as lines of text. */
    readonly error?: readonly string[];
    /** The code of the innermost cause of a failure, such as `name-taken`. */
    readonly errorCode?: string;
    /** Present if the first boot has stopped until the operator chooses a side of each. */
    readonly conflicts?: readonly RestoreConflict[];
    /** The MAC addresses of the machine's network interfaces. */
    readonly macAddresses: readonly string[];
    /** The k0s version that the machine will run. Absent if it could not be read. */
    readonly k0sVersion?: string;
    readonly readsEncryptedSecrets: true;
  };
  /** Present if `POST /v1/restore/prepare` has made the first boot restore a backup, until another one is restored. */
  readonly restore?: AwaitedRestore;
  readonly operation?: {
    readonly id: string;
    readonly kind: string;
    readonly step?: string;
    readonly message?: string;
  };
}

interface ArrayAnswer extends RaidArrayStatus {
  /** Present if the array stays stopped until you start it with `POST /v1/arrays/NAME/start`. */
  readonly awaitsStart?: "safe" | "at-risk";
}

/** The state of Corium's nftables table. */
export interface FirewallAnswer {
  /** True if the node has a `firewall` block. Otherwise the rules only protect its overlay addresses. */
  readonly enabled: boolean;
  /** `changed`: the kernel's rules differ from those that Corium loaded. `unknown`: they could not be listed. */
  readonly state: "loaded" | "not-loaded" | "changed" | "unknown";
  /** True while the API port is open to all addresses, so that a locked-out owner can get back in. */
  readonly isApiOpen?: boolean;
}
