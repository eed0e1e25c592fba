/**
 * What a node remembers of its upgrades, as JSON in `meta`. Both releases of a trial read and write these, so fields are only
 * added, and an older release keeps those that it does not know.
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
  /** The slot that the node keeps to. */
  readonly good: Slot;
  /** Only what is whole and may be started. */
  readonly slots: Readonly<Partial<Record<Slot, Installed | undefined>>>;
  /** The other slot holds a release that is yet to be tried, not the previous one. */
  readonly isStaged: boolean;
  /** The newest first, as the snapshots are. */
  readonly failed: readonly Failed[];
  readonly snapshots: readonly Snapshot[];
  /** The last one that was made before another minor version of k0s. */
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
  /** The boot in which it was asked for. */
  readonly askedIn?: string;
  readonly settleMs: number;
  readonly before: Outlook;
  readonly snapshot: string;
  /** The kind of datastore that a k0s of another minor version is about to open. */
  readonly converts?: "sqlite" | "etcd";
  /** How far the new release came; absent: its program never ran. */
  readonly reached?: "gate-a" | "render" | "k0s";
  /** Files and datastore are as before again, and k0s may run on them. */
  readonly isPutBack?: true;
  /** Why it does not stay. `isBlameless`: the release can't help that, and stays staged. */
  readonly verdict?: { readonly reason: string; readonly isBlameless: boolean };
}

type Store = Pick<State, "meta">;

const KEPT_FAILURES = 20;

/** `booted` overrules the record: a first boot, a reset and a renewal from the ISO leave none that fits. */
export function readReleases({ meta }: Store, booted: Side): Releases {
  const text = meta.get("releases");
  const stored = text === undefined ? undefined : (JSON.parse(text) as Releases);
  // No boot menu offers a staged slot: outside a trial it runs only because a renewal wrote that very release.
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
  failed: [failure, ...withoutFailure(releases, failure.release).failed].slice(0, KEPT_FAILURES),
});

export function readTrial({ meta }: Store): Trial | undefined {
  const text = meta.get("trial");
  return text === undefined ? undefined : (JSON.parse(text) as Trial);
}

export const writeTrial = ({ meta }: Store, trial: Trial): void => meta.set("trial", JSON.stringify(trial));

/**
 * While it is there, `corium-trial@SLOT.service` runs at a boot of that slot. A release that can't open the database writes
 * into it why. The flag goes as soon as the slot is good.
 */
export const trialFlag = (stateDir: string, slot: Slot): string => `${stateDir}/state/trial-${slot}`;
