/**
 * Stores a node's upgrade state as JSON in the `meta` table. Both releases in a trial read and write these records, so
 * fields may only be added, and an older release preserves the fields it does not know.
 */
import type { Slot } from "../../boot/bootenv.ts";
import type { Installed } from "../../lib/bundle/model.ts";
import type { BootFacts } from "../../lib/core/paths.ts";
import type { State } from "../../state/open.ts";
import type { Outlook } from "./judge.ts";

export interface Failed {
  readonly release: Installed;
  readonly atMs: number;
  readonly reason: string;
}

export interface Snapshot {
  readonly path: string;
  readonly atMs: number;
  readonly version: string;
}

export interface Releases {
  /** The slot that is marked good and boots by default. */
  readonly good: Slot;
  /** The release in each slot. Only complete, bootable releases are listed. */
  readonly slots: Readonly<Partial<Record<Slot, Installed | undefined>>>;
  /** True if the other slot holds a release that has not been tried yet, rather than the previous release. */
  readonly isStaged: boolean;
  /** The releases that failed their trial. This list and `snapshots` are ordered newest first. */
  readonly failed: readonly Failed[];
  readonly snapshots: readonly Snapshot[];
  /** The most recent backup taken before a k0s minor version change. */
  readonly backup?: Snapshot;
}

export interface Side {
  readonly slot: Slot;
  readonly release: Installed;
}

export const runs = ({ boot }: { readonly boot: BootFacts }, { slot, release }: Side): boolean =>
  boot.slot === slot && boot.rootHash === release.digest;

export interface Trial {
  readonly operation: string;
  readonly isRollback: boolean;
  readonly from: Side;
  readonly to: Side;
  /** The ID of the boot during which the trial was requested. */
  readonly askedIn?: string;
  readonly settleMs: number;
  readonly before: Outlook;
  readonly snapshot: string;
  /** The kind of datastore that a different k0s minor version is about to open. */
  readonly converts?: "sqlite" | "etcd";
  /** The furthest stage that the new release reached. Absent if its program never ran. */
  readonly reached?: "gate-a" | "render" | "k0s";
  /** True once the files and the datastore are rolled back, so k0s may run on them. */
  readonly isPutBack?: true;
  /** The reason the release is not kept. If `isBlameless` is true, the release was not at fault and stays staged. */
  readonly verdict?: { readonly reason: string; readonly isBlameless: boolean };
}

type Store = Pick<State, "meta">;

const MAX_FAILURES = 20;

/**
 * If the record does not match `booted`, the booted release wins. That happens after a first boot, a reset or a renewal
 * from the ISO.
 */
export function readReleases({ meta }: Store, booted: Side): Releases {
  const text = meta.get("releases");
  const stored = text === undefined ? undefined : (JSON.parse(text) as Releases);
  // The boot menu never offers a staged slot. Outside a trial it can only be running because a renewal wrote that same
  // release.
  const isRenewed = stored?.isStaged === true && stored.good !== booted.slot && meta.get("trial") === undefined;
  if (stored?.slots[booted.slot]?.digest === booted.release.digest && !isRenewed) return stored;
  const slots = { [booted.slot]: booted.release };
  return { failed: [], snapshots: [], ...stored, good: booted.slot, slots, isStaged: false };
}

export const writeReleases = ({ meta }: Store, releases: Releases): void =>
  meta.set("releases", JSON.stringify(releases));

export const withSlot = (releases: Releases, slot: Slot, staged: Installed | undefined): Releases => ({
  ...releases,
  slots: { ...releases.slots, [slot]: staged },
  isStaged: staged !== undefined,
});

export const withoutFailure = (releases: Releases, { digest }: Installed): Releases => ({
  ...releases,
  failed: releases.failed.filter(({ release }) => release.digest !== digest),
});

export const withFailure = (releases: Releases, failure: Failed): Releases => ({
  ...releases,
  failed: [failure, ...withoutFailure(releases, failure.release).failed].slice(0, MAX_FAILURES),
});

export function readTrial({ meta }: Store): Trial | undefined {
  const text = meta.get("trial");
  return text === undefined ? undefined : (JSON.parse(text) as Trial);
}

export const writeTrial = ({ meta }: Store, trial: Trial): void => meta.set("trial", JSON.stringify(trial));

/**
 * While this flag file exists, `corium-trial@SLOT.service` runs when that slot boots. A release that cannot open the
 * database writes the reason into the file. The flag is removed as soon as the slot is marked good.
 */
export const trialFlag = (stateDir: string, slot: Slot): string => `${stateDir}/state/trial-${slot}`;
