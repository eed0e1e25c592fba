/** API types for claiming a node, installing it and preparing its first boot. Import them through wire.ts. */
import type { DiskSnapshot } from "../lib/core/disk.ts";
import type { Finding } from "../lib/core/finding.ts";
import type { DeviceRef } from "../config/document.ts";
import type { K0sChange } from "../lib/bundle/k0s-change.ts";

/** A disk seen by a live system, with whether Corium can be installed on it and what data would be lost. */
export interface InstallOffer {
  readonly path: string;
  readonly sizeBytes: number;
  readonly model?: string;
  readonly serial?: string;
  readonly wwn?: string;
  /** A reference to this disk for the body of `POST /v1/install`. Absent if the disk cannot be identified uniquely. */
  readonly ref?: DeviceRef;
  readonly isAccepted: boolean;
  /**
   * The confirmation needed to install here. `wipe`: the disk holds data. `wipe-own`: it holds a Corium installation.
   */
  readonly consent: "none" | "wipe" | "wipe-own";
  /** A description of what the disk holds. Empty for a blank disk. */
  readonly content: string;
  /** Explains why the disk cannot be used. Empty if it is accepted. */
  readonly reason: string;
  /** Present if the disk holds data, and the live system's document selects it as a data disk with `wipe: true`. */
  readonly isWipedByDocument?: true;
  /** Identifies this disk with its current contents, for `confirmations` in `POST /v1/install`. */
  readonly confirmation?: string;
}

/** A disk that the installation or the first boot would use. */
export interface FirstBootDisk {
  /** The kernel's name for the disk in this boot, such as `/dev/sda`. */
  readonly device: string;
  /** The disk's device, model, serial and size as one human-readable phrase. */
  readonly description: string;
  readonly model?: string;
  readonly serial?: string;
  readonly sizeBytes: number;
  /** What the disk is for, such as `system`, `system mirror` or `member of RAID 1 array data at /srv/data`. */
  readonly use: string;
  /**
   * `blank`: the disk holds no data. `erased`: its data is destroyed. `reused`: its data is kept. `refused`: a problem
   * concerns this disk, so the node leaves it as it is.
   */
  readonly effect: "blank" | "erased" | "reused" | "refused";
  /** Present if the disk is refused only because of Corium's own data, which `--wipe-own` can erase. */
  readonly needsWipeOwn?: true;
  /** A description of what the disk holds now. Empty for a blank disk. */
  readonly content: string;
  /** The document field that selects the disk, such as `raid[0].devices[1]`. */
  readonly field: string;
  /** What the node compares before it writes to the disk. */
  readonly snapshot: DiskSnapshot;
}

/** The network interface that the first boot would choose for the node. */
export interface FirstBootNetwork {
  /** The interface of the node's address or, if an overlay provides that address, of the virtual IP. */
  readonly interface: string;
  /** Absent for a bond, VLAN or bridge. */
  readonly mac?: string;
  /** The node's address in the cluster. Absent if an overlay provides it. */
  readonly address?: string;
  /** Present if the document has a virtual IP. */
  readonly virtualIpInterface?: string;
}

/** What a document would do to a machine that is not in service yet. */
export interface FirstBootPlan {
  /** True if the machine runs from the ISO or from the network. */
  readonly isLive: boolean;
  /** True if the machine is live and the document has `install`. It installs only if there are no problems. */
  readonly willInstall: boolean;
  /** Every disk that would be written, including those of the first boot that follows an installation. */
  readonly disks: readonly FirstBootDisk[];
  /** The confirmation binds this choice. Absent if the node has no such interface yet. */
  readonly network?: FirstBootNetwork;
  /** Says on which disk `volumes.path` and each backup path will be. Absent if there are none. */
  readonly dataLocations?: readonly string[];
  /**
   * The most that each filesystem can take: `/var` on the system disk, and the document's mount points. Absent on older
   * nodes.
   */
  readonly space?: readonly { readonly mountPoint: string; readonly maxFreeBytes: number }[];
  /** The architecture that container images must be built for. Absent while the machine is being provisioned. */
  readonly architecture?: string;
  /** Present if a controller that joins has reached its cluster, and brings the next minor version of k0s. */
  readonly k0s?: K0sChange;
  /** Every image that the machine's k0s can use. Present if the document has `images`. */
  readonly k0sImages?: readonly string[];
  /** Says when the next backup and upgrade check will run. Absent if none is scheduled. */
  readonly nextRuns?: readonly string[];
  /** The errors for which the installation or the first boot would refuse the document. */
  readonly problems: readonly Finding[];
  /** Findings about this machine that would not stop it. */
  readonly warnings: readonly Finding[];
  /**
   * Present while the node is already installing or running its first boot. It accepts no document then, and the lists
   * above are empty because the machine was not inspected.
   */
  readonly isProvisioning?: true;
  /** The machine's disks. Present if the machine is live and the document has no `install`. */
  readonly availableDisks?: readonly InstallOffer[];
  /** Accompanies `availableDisks` if the firmware hides disks. It names the setting and the fix. */
  readonly hiddenDisks?: string;
  /** A line to add to the document, such as `install: { disk: { serial: S1 } }`. Absent if no disk is blank. */
  readonly installHint?: string;
  /** In a dry run, identifies the state that this plan assumes. Send it with the document. */
  readonly confirmation?: string;
}

export interface OverlayKeyAnswer {
  /** The WireGuard public key of the interface. The private key never leaves the node. */
  readonly publicKey: string;
}

export interface HaPasswordAnswer {
  /** The VRRP password that all controllers of the cluster share. */
  readonly password: string;
}

export interface EnrollBody {
  readonly code?: string;
  readonly operatorCA: string;
  readonly document?: string;
  readonly acknowledge?: boolean;
  /** Allows erasing, this one time, data that this node created itself on disks that the document marks with `wipe`. */
  readonly wipeOwn?: boolean;
  /** Secret values by name. For example, `vrrp` is written to `/etc/corium/secrets/vrrp`. */
  readonly secrets?: Readonly<Record<string, string>>;
}

export interface EnrollAnswer {
  readonly enrolled: true;
  /** The fingerprint of the operator CA that the node now trusts. */
  readonly operatorCA: string;
  readonly operation?: string;
  /** Present if the machine is live and the document has no `install`, so that nothing will be installed. */
  readonly firstBoot?: FirstBootPlan;
  /** A description of each disk that the accepted document selects. The node erases no other disk for it. */
  readonly boundDisks?: readonly string[];
}

export interface InstallOffersAnswer {
  readonly disks: readonly InstallOffer[];
  readonly canMirror: boolean;
  /** Set if the firmware hides disks. It names the setting and the fix. */
  readonly hiddenDisks?: string;
  /** Present if this machine's TPM and firmware allow `install.encrypt`. */
  readonly canEncrypt?: true;
  /** Present if the live system's document sets `install.encrypt`. The installation is then always encrypted. */
  readonly mustEncrypt?: true;
}

export interface InstallBody {
  readonly disk: DeviceRef;
  readonly mirror?: DeviceRef;
  readonly encrypt?: "tpm2";
  readonly wipe?: boolean;
  readonly wipeOwn?: boolean;
  /**
   * The `confirmation` of each chosen offer, and of each with `isWipedByDocument`. The node refuses if it would install
   * on or erase any other disk, or one whose contents have changed.
   */
  readonly confirmations?: readonly string[];
}

export interface InstallAnswer {
  readonly installing: true;
  readonly warnings: readonly Finding[];
}
