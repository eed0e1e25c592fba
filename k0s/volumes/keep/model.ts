/**
 * Describes how a volume outlives a claim that an add-on's upgrade or rollback removes. All state is in the annotations
 * of the PersistentVolume, so it survives a power loss and is the same for every controller. See ADR 0418.
 */

export const PROVISIONED_BY_ANNOTATION = "pv.kubernetes.io/provisioned-by";
/** No provisioner has this name, so none deletes a volume that is marked as provisioned by it. */
export const GUARDED_PROVISIONER = "corium/guarded";
/** Holds a `VolumeGuard`. An empty one shows that a controller has inspected the volume, and that it needs no guard. */
export const GUARD_ANNOTATION = "corium/guard";
/** Holds a `KeptRecord`. */
export const KEPT_ANNOTATION = "corium/kept";
/** Holds the `KeptVolume`s of a Node, because a kubelet may not read a PersistentVolume that none of its pods uses. */
export const NODE_KEPT_ANNOTATION = "corium/kept-volumes";

/** Changes whenever Helm may have changed a release. */
export interface HelmMark {
  /** The UID of Helm's newest record of the release. */
  readonly record: string;
  /** The time of k0s's last attempt. It also shows an interrupted attempt whose record was deleted. */
  readonly updated: string;
}

/** For each add-on that could remove the claim, the last state of its release that is known to have spared it. */
export type VolumeGuard = Readonly<Record<string, HelmMark | null>>;

export interface KeptRecord {
  readonly addon: string;
  /** The reclaim policy that the volume gets back when a claim uses it again. */
  readonly policy: string;
}

export interface AddonRelease extends HelmMark {
  readonly name: string;
  readonly namespace: string;
  /** False during the first installation and during a removal, when k0s deletes claims on purpose. */
  readonly isInstalled: boolean;
  /** True while Helm works on the release. */
  readonly isBusy: boolean;
  /** True if k0s's attempts fail before Helm touches the release. */
  readonly isPaused: boolean;
  readonly revision: number;
  /** When the last attempt started or, if it has, ended. */
  readonly modifiedMs: number;
}

export interface VolumeClaim {
  readonly metadata: {
    readonly uid: string;
    readonly namespace: string;
    readonly name: string;
    readonly deletionTimestamp?: string;
    readonly labels?: Readonly<Record<string, string>>;
    readonly annotations?: Readonly<Record<string, string>>;
    readonly ownerReferences?: readonly { readonly kind: string }[];
  };
  readonly spec: { readonly resources?: { readonly requests?: { readonly storage?: string } } };
}

/** A volume whose claim an add-on's upgrade or rollback has removed. */
export interface KeptVolume {
  /** The former claim, as `NAMESPACE/CLAIM`. */
  readonly name: string;
  /** The name of the PersistentVolume. */
  readonly volume: string;
  readonly node: string;
  readonly path: string;
  readonly addon: string;
  /** True if another volume has the claim's name now. */
  readonly isReplaced?: boolean;
}
