import { type Finding, errorFinding } from "../lib/core/finding.ts";
import type { Disk, DiskUser, DiskInventory, MdArray } from "../lib/core/disk.ts";
import { describeDiskContent, describeDisk, describeDiskUser, diskHoldsData } from "./describe.ts";

/** A disk that an entry in the document claims. */
export interface DiskClaim {
  readonly disk: Disk;
  /** The document field that names the disk, for example `raid[0].devices[1]`. */
  readonly field: string;
  readonly wipe: boolean;
  /**
   * True if the content is adopted or comes from an earlier run of ours. Such a disk needs neither consent nor a wipe.
   */
  readonly isOurs: boolean;
  /** True if the content was found complete and is used unchanged, so the plan never overwrites it. */
  readonly isKept?: boolean;
}

/**
 * Returns every reason why the claimed disks must not be touched. An empty list means that all of them may be wiped.
 */
export function lintDisksClaimedByDocument(claims: readonly DiskClaim[], inventory: DiskInventory): Finding[] {
  return [...lintDuplicateClaims(claims), ...claims.flatMap((claim) => lintClaim(claim, claims, inventory))];
}

function lintDuplicateClaims(claims: readonly DiskClaim[]): Finding[] {
  return claims.flatMap((claim, index) => {
    const earlier = claims.slice(0, index).find((other) => other.disk === claim.disk);
    if (earlier === undefined) return [];
    const message = `disk ${describeDisk(claim.disk)} is already used by ${earlier.field}`;
    return [errorFinding("claimed-twice", claim.field, message, "select a different disk")];
  });
}

function lintClaim(claim: DiskClaim, claims: readonly DiskClaim[], inventory: DiskInventory): Finding[] {
  const { disk, field } = claim;
  const findings: Finding[] = [];
  const readProblems = inventory.unknown.filter((line) => isReadFailureForDisk(line, disk));
  if (readProblems.length > 0) {
    const message = `failed to inspect disk ${describeDisk(disk)}: ${readProblems.join("; ")}`;
    findings.push(
      claim.isKept === true
        ? {
            ...errorFinding(
              "unreadable",
              field,
              message,
              "the disk stays in use and its data is kept; replace it soon",
            ),
            severity: "warning",
          }
        : errorFinding(
            "unreadable",
            field,
            message,
            "a disk that cannot be inspected is never changed; check the disk and its cabling",
          ),
    );
  }
  if (claim.isOurs) return findings;
  for (const user of disk.users.filter((each) => each.isBusy)) {
    const message = `disk ${describeDisk(disk)} is in use by ${describeDiskUser(user, inventory)}`;
    findings.push(
      errorFinding(
        "in-use",
        field,
        message,
        "a disk that is in use is never changed, even with wipe: true; stop using it first",
      ),
    );
  }
  if (diskHoldsData(disk) && !claim.wipe) {
    const message = `disk ${describeDisk(disk)} contains data: ${describeDiskContent(disk)}${describeArrayMembership(disk, inventory)}`;
    findings.push(
      errorFinding(
        "holds-data",
        field,
        message,
        "use wipe: true to erase all data on this disk, or select a different disk",
      ),
    );
  }
  for (const user of disk.users.filter((each) => !each.isBusy)) {
    findings.push(...lintHolder(user, claim, claims, inventory));
  }
  return findings;
}

/** An idle array or mapping can be stopped first, but only if every disk below it may be wiped. */
function lintHolder(
  user: DiskUser,
  claim: DiskClaim,
  claims: readonly DiskClaim[],
  inventory: DiskInventory,
): Finding[] {
  const { disk, field } = claim;
  const held = `disk ${describeDisk(disk)} is held by ${describeDiskUser(user, inventory)}`;
  if (user.kind !== "md" && user.kind !== "dm")
    return [errorFinding("held", field, `${held}, which Corium cannot stop`, "stop it manually")];
  const others = inventory.disks.filter(
    (other) =>
      other !== disk &&
      other.users.some((each) => each.kind === user.kind && each.name === user.name) &&
      !claims.some((each) => each.disk === other && each.wipe && !each.isOurs),
  );
  if (others.length > 0) {
    const message = `${held}, which also uses ${others.map(describeDisk).join(", ")}`;
    return [
      errorFinding(
        "held",
        field,
        message,
        "the array or mapping is stopped and erased only if all of its disks have wipe: true",
      ),
    ];
  }
  if (claim.wipe) return [];
  return [errorFinding("held", field, held, "use wipe: true to stop the array or mapping and erase its data")];
}

/**
 * Names the arrays that the disk belongs to. Even if an array is not assembled, wiping this member affects the other
 * members.
 */
function describeArrayMembership(disk: Disk, inventory: DiskInventory): string {
  const isMember = (each: Disk, array: MdArray): boolean =>
    [each, ...each.partitions].some(({ path }) => array.memberPaths.includes(path));
  return inventory.arrays
    .filter((array) => isMember(disk, array))
    .map((array) => {
      const others = inventory.disks.filter((other) => other !== disk && isMember(other, array)).map(describeDisk);
      const rest = others.length === 0 ? "whose other members were not found" : `together with ${others.join(", ")}`;
      return `; it is a member of array ${array.name ?? array.uuid}, ${rest}`;
    })
    .join("");
}

/** Returns true if a read-failure message refers to this disk or to one of its partitions. */
export const isReadFailureForDisk = (line: string, disk: Disk): boolean =>
  [disk.path, ...disk.partitions.map((part) => part.path)].some((path) => line.startsWith(`${path}:`));
