/** Compares the disks that a document selects now with those that it selected when the operator confirmed it. */
import type { FirstBootDisk } from "../../api/wire.ts";
import { describeDiskIdentity } from "../../disks/describe.ts";
import { digestDiskSnapshot, diskIdentityKey } from "../../disks/snapshot.ts";
import { type DiskSnapshot, type OwnedStorage, getUniqueWwn, isSameDisk } from "../../lib/core/disk.ts";
import type { Finding } from "../../lib/core/finding.ts";
import { toMdadmUuid } from "../../raid/argv.ts";
import type { StepIntent } from "../../state/model.ts";
import { getChosenUuid } from "../storage/ownership.ts";

export type ConfirmedDisk = Pick<FirstBootDisk, "field" | "snapshot" | "effect" | "content"> & {
  readonly needsWipeOwn?: true | undefined;
};

export interface ConfirmedDisksInput {
  readonly confirmed: readonly ConfirmedDisk[];
  readonly intents: readonly StepIntent[];
  readonly owned: readonly OwnedStorage[];
  readonly hasWipeOwnConsent: boolean;
}

export function lintConfirmedDisks(planned: readonly FirstBootDisk[], input: ConfirmedDisksInput): Finding[] {
  return planned.flatMap((disk) => {
    const candidates = input.confirmed.filter(({ field }) => listOf(field) === listOf(disk.field));
    // The plan asked the operator to connect or clear a disk here. A retry may use it, as long as that erases nothing.
    const wasUnusable = candidates.length === 0 || candidates.some(({ effect }) => effect === "refused");
    const isResumed = !input.hasWipeOwnConsent && isOwnWork(disk, [], input);
    if (wasUnusable && (disk.effect === "blank" || disk.effect === "reused" || isResumed)) return [];
    const same = candidates.find(({ snapshot }) => isConfirmedDisk(snapshot, disk.snapshot));
    if (same === undefined) {
      const expected = candidates.find(({ field }) => field === disk.field);
      return [difference(disk, expected, "is not the disk that was confirmed", suggestStableSelector(expected))];
    }
    if (same.effect === "reused" && disk.effect === "erased" && !input.hasWipeOwnConsent)
      return [difference(disk, same, "would be erased, but the confirmed plan kept its data")];
    const isRefusalLifted = (same.needsWipeOwn === true && input.hasWipeOwnConsent) || isOwnWork(disk, [], input);
    if (same.effect === "refused" && disk.effect === "erased" && !isRefusalLifted)
      return [difference(disk, same, "would be erased, but the confirmed plan refused it")];
    const isUnchanged =
      digestDiskSnapshot({ ...same.snapshot, identity: disk.snapshot.identity }) === digestDiskSnapshot(disk.snapshot);
    return isUnchanged || isOwnWork(disk, same.snapshot.signatures, input)
      ? []
      : [difference(disk, same, "has other contents than when it was confirmed")];
  });
}

/** Every field must be equal, except for a WWN that is known to change between boots. */
function isConfirmedDisk(confirmed: DiskSnapshot, found: DiskSnapshot): boolean {
  const [before, now] = [confirmed.identity, found.identity];
  const hasOtherWwn = before.wwn !== undefined && now.wwn !== undefined && before.wwn !== now.wwn;
  return hasOtherWwn ? isSameDisk(before, now) : diskIdentityKey(confirmed) === diskIdentityKey(found);
}

/** The members of one array may change places, so `raid[0].devices[1]` counts as `raid[0].devices`. */
const listOf = (field: string): string => field.replace(/\[\d+\]$/, "");

/** Returns true if the node has written to the disk, and all that is on it is either its work or left from `before`. */
function isOwnWork(
  { snapshot: { identity, signatures }, effect }: FirstBootDisk,
  before: DiskSnapshot["signatures"],
  { intents, owned }: ConfirmedDisksInput,
): boolean {
  const isOnDisk = ({ disks }: StepIntent | OwnedStorage): boolean => disks.some((one) => isSameDisk(one, identity));
  const writes = intents.filter(isOnDisk);
  if (effect === "reused") return writes.length > 0 || owned.some(isOnDisk);
  if (writes.length === 0) return false;
  // A new partition table can uncover old signatures, and the steps that fill its partitions are not journaled.
  if (writes.some(({ step }) => step.kind === "install:partition")) return true;
  const ownUuids = writes.flatMap((intent) => getChosenUuid(intent) ?? []).map(toMdadmUuid);
  const isInterrupted = writes.some(({ closedAtMs }) => closedAtMs === undefined);
  return signatures.every(({ type, uuid }) =>
    uuid === undefined
      ? isInterrupted
      : ownUuids.includes(toMdadmUuid(uuid)) || before.some((old) => old.type === type && old.uuid === uuid),
  );
}

function suggestStableSelector(expected: ConfirmedDisk | undefined): string | undefined {
  if (expected === undefined) return undefined;
  const { serial, byPath } = expected.snapshot.identity;
  const [key, value] = serial === undefined ? ["wwn", getUniqueWwn(expected.snapshot.identity)] : ["serial", serial];
  const selector = value === undefined ? byPath : `{ ${key}: ${JSON.stringify(value)} }`;
  return `to use the confirmed disk, set ${expected.field} to ${selector}`;
}

const describeState = ({ snapshot, content }: ConfirmedDisk): string =>
  `${describeDiskIdentity(snapshot.identity)}: ${content === "" ? "blank" : `contains ${content}`}`;

const difference = (
  found: FirstBootDisk,
  expected: ConfirmedDisk | undefined,
  problem: string,
  hint = "check whether you still need the data on this disk",
): Finding => ({
  severity: "error",
  code: "disk-not-confirmed",
  path: found.field,
  message: `${found.device} ${problem}`,
  details: [
    `confirmed: ${expected === undefined ? "no disk" : describeState(expected)}`,
    `found: ${describeState(found)}`,
  ],
  hint,
});
