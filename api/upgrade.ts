/** API types for OS upgrades. */

/** Identifies a Corium release. `digest` distinguishes development builds that have the same version. */
export interface ReleaseAnswer {
  readonly version: string;
  /** The dm-verity root hash. While this release runs, it equals `os.booted.digest` in `GET /v1/node`. */
  readonly digest: string;
  readonly k0sVersion: string;
}

/** A snapshot or backup that was saved before upgrading from the release `version`. */
export type SavedAnswer = { readonly path: string; readonly at: string; readonly version: string };

/** A node's kernel arguments from the installer and the document. Those that the boot loader adds are not listed. */
export interface KernelArgsAnswer {
  /** The arguments of the running kernel. */
  readonly running: readonly string[];
  /** The arguments that `POST /v1/upgrade/kernel-args` would boot with. Present only if the document changes them. */
  readonly pending?: readonly string[];
  /** Present if the `pending` arguments failed a trial boot and the node rolled back. */
  readonly failure?: { readonly at: string; readonly reason: string };
}

export interface BootloaderBody {
  readonly acceptPcrChange?: boolean;
}

/** The boot loader on a node's system disks, compared with that of the release that is marked good. */
export interface BootloaderAnswer {
  /**
   * `current` if they are the same, and `updated` if the node has made them so during this boot. `newer` if the disks
   * keep a newer one, as after a rollback. `waiting` if the update needs an operator's consent.
   */
  readonly state: "current" | "updated" | "newer" | "waiting" | "failed";
  /** Why the update failed. */
  readonly message?: string;
  /** What the TPM may refuse to unlock once the new boot loader starts. Present from `waiting` until that boot. */
  readonly tpmBound?: { readonly hasSystem: boolean; readonly volumes: readonly string[] };
}

/** A node's upgrade status, returned by `GET /v1/upgrade` and as `upgrade` in `GET /v1/node`. */
export interface UpgradeAnswer {
  /** The architecture that bundles must be built for. */
  readonly architecture: string;
  /**
   * The release that the node booted. During a trial boot this is still the old release, and the booted one is
   * `target`.
   */
  readonly running: ReleaseAnswer;
  /**
   * The release that the next boot will start. Present only if `running` was picked in the boot menu for this one boot.
   */
  readonly kept?: ReleaseAnswer;
  /**
   * The new release in the other slot. Its state is `trial` from when the trial boot is armed until it passes or the
   * node has rolled back.
   */
  readonly target?: ReleaseAnswer & { readonly state: "staged" | "trial" };
  /** The older release in the other slot, which a rollback returns to. */
  readonly previous?: ReleaseAnswer;
  /**
   * Releases that failed their trial boot or were rolled back, newest first. Staging one again requires `retryFailed`.
   */
  readonly failed: readonly (ReleaseAnswer & { readonly at: string; readonly reason: string })[];
  /** Snapshots of the node's state taken before its recent upgrades, newest first. */
  readonly snapshots: readonly SavedAnswer[];
  /** The backup that the release `version` made before a k0s minor upgrade. Present for as long as the file exists. */
  readonly backup?: SavedAnswer;
  readonly kernelArgs?: KernelArgsAnswer;
  /** The staging or upgrade operation in progress. `message` says what it is waiting for. */
  readonly operation?: { readonly id: string; readonly kind: string; readonly message?: string };
}

/** Describes the effects of staging and booting a release on this node. */
export interface UpgradePlan {
  readonly from: ReleaseAnswer;
  readonly to: ReleaseAnswer;
  readonly k0s: "same" | "patch" | "minor";
  /**
   * The directory where a backup is written first, unless `skipBackup` is set. Present on a controller before a k0s
   * minor upgrade.
   */
  readonly backupFolder?: string;
  /** Human-readable descriptions of what restarts and which files are regenerated. */
  readonly effects: readonly string[];
  /** Human-readable descriptions of the changes that cannot be rolled back. */
  readonly oneWay: readonly string[];
}

/** A byte range of a file, as offset and length. */
export type Range = readonly [number, number];

export interface OfferBody {
  readonly pieces: readonly (readonly [number, string])[];
}

/**
 * The response of `POST /v1/upgrade/offer`: the byte ranges of the bundle that you need to upload. The node already has
 * the rest, from an earlier attempt or from its running release.
 */
export interface OfferAnswer {
  readonly missing: readonly Range[];
}

/** The response of `PUT /v1/upgrade/stage` with an `offset`, which uploads one chunk of a bundle. */
export interface PartAnswer {
  /** The byte offset at which the uploaded chunk ended. */
  readonly reached: number;
}

/**
 * The request body of `POST /v1/upgrade/stage`. Without `url`, the most recently uploaded or downloaded bundle is
 * staged.
 */
export interface StageUpgradeBody {
  readonly url?: string;
  /** Set to true to allow an upgrade to the next minor version of k0s. */
  readonly kubernetes?: boolean;
  readonly retryFailed?: boolean;
  readonly allowDowngrade?: boolean;
  readonly changeVariant?: boolean;
  /** Set to true to allow a release whose k0s needs images that are not in the node's image bundles. */
  readonly allowMissingImages?: boolean;
}

/** The request body of `POST /v1/upgrade/apply`, `/v1/upgrade/rollback` and `/v1/upgrade/kernel-args`. */
export interface TrialBootBody {
  /** The time after boot within which the release must pass both health gates. Defaults to 900. */
  readonly settleSeconds?: number;
  /**
   * Public age keys to encrypt the pre-upgrade backup (see `backupFolder`) to, in addition to the recipients in the
   * node's document.
   */
  readonly backupRecipients?: readonly string[];
  readonly skipBackup?: boolean;
}

/**
 * The response to a stage, apply or rollback request. `operation` is absent for a dry run and for a bundle that is
 * already staged. A request with a `url` has no `plan` yet and always starts an operation; in a dry run, that operation
 * downloads and verifies the bundle without writing a slot.
 */
export interface UpgradeBegun {
  readonly plan?: UpgradePlan;
  readonly operation?: string;
}

/** The minimum, default and maximum time after boot within which a release must be as healthy as the previous one. */
export const TRIAL_HEALTH_TIMEOUT_SECONDS = { least: 60, usual: 900, most: 86_400 } as const;
