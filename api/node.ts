/**
 * API types for a node's status. Internal report types are sent to clients unchanged, so fields may be added to them
 * but never changed or removed.
 */
import type { Role } from "../config/document.ts";
import type { MountReport } from "../disks/mounts.ts";
import type { AddonReport } from "../k0s/charts/report.ts";
import type { K0sStanding } from "../k0s/status.ts";
import type { VipState } from "../k0s/vip/watch.ts";
import type { Hardware } from "../lib/core/hardware.ts";
import type { VolumeReport } from "../luks/model.ts";
import type { ArrayMember, ArrayReport } from "../raid/report.ts";
import type { HandoverCondition } from "../state/model.ts";
import type { OverlayReport, PeerReport } from "../wireguard/report.ts";
import type { AutomaticAnswer } from "./auto-upgrade.ts";
import type { BackupStanding } from "./backup.ts";
import type { CareAnswer } from "./disk-health.ts";
import type { EtcdAnswer } from "./etcd.ts";
import type { UpgradeAnswer } from "./upgrade.ts";
import type { UsageAnswer } from "./usage.ts";

export interface HealthAnswer {
  readonly status: "ok" | "degraded" | "maintenance";
  readonly role?: Role;
  readonly version: string;
  /** Where it was asked for: that of GET /v1/node. `status` is then `degraded` unless it is healthy. */
  readonly verdict?: NodeAnswer["health"]["verdict"];
  /** With the verdict: the checks that failed, in words. */
  readonly problems?: readonly string[];
}

/** Unknown things are left out, never a placeholder. */
export interface NodeAnswer {
  readonly hostname: string;
  readonly machineID: string;
  readonly bootstrapped: boolean;
  readonly phase: "live" | "maintenance" | "provisioning" | "in-service" | "degraded";
  readonly role?: Role;
  readonly cluster?: string;
  readonly endpoint?: string;
  readonly os: {
    readonly name: string;
    readonly kernel: string;
    readonly booted: { readonly slot?: string; readonly version: string; readonly digest?: string };
  };
  /** Absent on a live system, and in what an older node says. */
  readonly upgrade?: UpgradeAnswer;
  readonly automatic?: AutomaticAnswer;
  readonly machine?: Hardware;
  /** Absent in what an older node says. */
  readonly usage?: UsageAnswer;
  readonly kubernetes?: K0sStanding;
  /** Only on a controller with etcd, and only while its own member responds. */
  readonly etcd?: EtcdAnswer;
  readonly health: {
    readonly verdict: "healthy" | "degraded" | "unhealthy";
    readonly uptimeSeconds: number;
    readonly checks: readonly { readonly name: string; readonly ok: boolean; readonly message?: string }[];
  };
  readonly management: { readonly claimedBy?: string; readonly unauthenticated?: boolean };
  readonly storage: {
    readonly arrays: readonly ArrayAnswer[];
    readonly mounts: readonly MountReport[];
    /** Left out until the disks were looked at for the first time. */
    readonly care?: CareAnswer;
    /** Encrypted volumes; left out where there are none. */
    readonly volumes?: readonly VolumeReport[];
  };
  readonly overlay: readonly OverlayAnswer[];
  readonly ha?: {
    readonly vip: string;
    /** Has this node the address now? */
    readonly holder?: boolean;
    /** Link addresses of other machines that answered for it when the link was asked last; absent: it was not asked. */
    readonly others?: readonly string[];
    /** What two looks agree on. `contested`: more than one machine has it. `unheld`: nobody answers. */
    readonly state?: VipState;
  };
  /** The hand-over of the CNI to GitOps; left out where the document has none. */
  readonly handover?: {
    readonly status: HandoverCondition["status"];
    readonly reason: HandoverCondition["reason"];
    readonly message: string;
    readonly since: string;
    readonly stack?: string;
    /** Folder with the files of the stack, once it is handed over. */
    readonly keptAt?: string;
    /** What happens until it is. */
    readonly warning?: string;
  };
  /** The cluster's add-ons, as a controller sees them; left out where it has none, or has not looked yet. */
  readonly addons?: readonly AddonReport[];
  /** Left out where the document schedules no backups. */
  readonly backup?: BackupStanding;
  readonly config: {
    readonly state: "unconfigured" | "in-sync" | "pending" | "drifted";
    readonly reasons: readonly string[];
    /** While it is `unconfigured`: the role in a document that it was given, and has not carried out yet. */
    readonly givenRole?: Role;
    /** Equal on controllers whose documents say the same of the cluster. */
    readonly clusterDigest?: string;
  };
  /** Absent in what an older node says. */
  readonly certificates?: readonly {
    /** `api`, `operator CA`, `k0s server`, `etcd peer`, `kubelet client`, … */
    readonly name: string;
    readonly path?: string;
    readonly notAfter: string;
    /** By the node's clock; negative once it has ended. */
    readonly daysLeft: number;
    /** Who renews it and when, in words. */
    readonly renewal: string;
  }[];
  readonly operation?: {
    readonly id: string;
    readonly kind: string;
    readonly step?: string;
    readonly message?: string;
  };
}

interface ArrayAnswer extends Omit<ArrayReport, "members"> {
  /** The array does not run until a person starts it: `POST /v1/arrays/NAME/start`. */
  readonly awaitsStart?: "safe" | "at-risk";
  /** Absent in what an older node says. */
  readonly members?: readonly ArrayMember[];
}

interface OverlayAnswer extends Omit<OverlayReport, "peers"> {
  /** An older node says neither a peer's state nor its bytes. */
  readonly peers: readonly (Pick<PeerReport, "publicKey"> & Partial<PeerReport>)[];
}
