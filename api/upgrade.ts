/** API types for OS upgrades. */

/** A release, or one build of it: `digest` tells development builds of one version apart. */
export interface ReleaseAnswer {
  readonly version: string;
  /** The dm-verity root hash; `os.booted.digest` of GET /v1/node while it runs. */
  readonly digest: string;
  readonly k0sVersion: string;
}

/** What was saved before an upgrade from the release `version`. */
export type SavedAnswer = { readonly path: string; readonly at: string; readonly version: string };

/** GET /v1/upgrade, and `upgrade` of GET /v1/node. */
export interface UpgradeAnswer {
  /** The release that was booted. During a trial it is still the old one, and the booted one is the `target`. */
  readonly running: ReleaseAnswer;
  /** Where `running` was chosen in the boot menu, for this one boot: the release that the next one starts. */
  readonly kept?: ReleaseAnswer;
  /** Written to the other slot; on `trial` from the moment that it is armed until it is good or the node is back. */
  readonly target?: ReleaseAnswer & { readonly state: "staged" | "trial" };
  /** In the other slot, where a rollback goes. */
  readonly previous?: ReleaseAnswer;
  /** Releases that failed their trial or were rolled back from, the newest first; staged again only with `retryFailed`. */
  readonly failed: readonly (ReleaseAnswer & { readonly at: string; readonly reason: string })[];
  /** What the node was before its last upgrades, the newest first. */
  readonly snapshots: readonly SavedAnswer[];
  /** Made before another minor version of k0s, by the release `version`; for as long as the file is there. */
  readonly backup?: SavedAnswer;
  /** The operation that stages or upgrades right now; `message` is what it waits for. */
  readonly operation?: { readonly id: string; readonly kind: string; readonly message?: string };
}

/** What staging and starting a release does to this node. */
export interface UpgradePlan {
  readonly from: ReleaseAnswer;
  readonly to: ReleaseAnswer;
  readonly k0s: "same" | "patch" | "minor";
  /** Where a backup is made first, unless `skipBackup` is given: on a controller, before another minor version of k0s. */
  readonly backupFolder?: string;
  /** In words: what restarts, and what is rendered anew. */
  readonly effects: readonly string[];
  /** In words: what can't be taken back. */
  readonly oneWay: readonly string[];
}

/** A stretch of a file: offset and length in bytes. */
export type Range = readonly [number, number];

/** POST /v1/upgrade/offer: what the node neither has from an earlier try nor finds in its running release. */
export interface OfferAnswer {
  readonly missing: readonly Range[];
}

/** PUT /v1/upgrade/stage with an `offset`. */
export interface PartAnswer {
  /** Where the part ended. */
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
}

/** The request body of `POST /v1/upgrade/apply` and `POST /v1/upgrade/rollback`. */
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
 * The answer of stage, apply and rollback. A dry run has no operation, and a bundle that is staged already needs none. With a
 * `url` there is no plan yet, and always an operation: that of a dry run downloads and checks, and writes no slot.
 */
export interface UpgradeBegun {
  readonly plan?: UpgradePlan;
  readonly operation?: string;
}
