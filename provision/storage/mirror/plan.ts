/** Plans the steps that restore a mirrored system from its surviving disk and a blank one. The planner is pure. */
import { describeDisk, diskHoldsData } from "../../../disks/describe.ts";
import { lintDisksClaimedByDocument } from "../../../disks/lint.ts";
import { diskToStepTargetDevice, planDiskWipeStep } from "../../../disks/plan.ts";
import type { DiskLayout } from "../../../boot/layout.ts";
import {
  PARTITION_ALIGNMENT_BYTES,
  gptTableSizeBytes,
  getPartitionByRole,
  SYSTEM_PARTITIONS,
} from "../../../boot/layout.ts";
import {
  getSystemArrayName,
  deriveSystemArrayUuid,
  formatHexAsGuid,
  MIRRORED_PARTITION_ROLES,
  derivePartitionUuids,
} from "../../../boot/uuids.ts";
import type { Disk, DiskIdentity, DiskInventory } from "../../../lib/core/disk.ts";
import type { Finding } from "../../../lib/core/finding.ts";
import { hasErrors } from "../../../lib/core/finding.ts";
import { UNFINISHED_STATE_PARTITION_NAME } from "../../install/table.ts";
import type { SystemDiskReplacementStep } from "./model.ts";
import { sha256Of } from "../../../lib/core/sha256.ts";

export interface SystemDiskReplacementInput {
  readonly inventory: DiskInventory;
  readonly installation: string;
  /** The fully synced disk, which the replacement becomes a copy of. */
  readonly survivor: Disk;
  readonly replacement: Disk;
  /** True if the data on the replacement disk may be destroyed. */
  readonly isWipeAllowed: boolean;
  /** The field or argument that names the new disk, used as the path of findings. */
  readonly path: string;
  /** The prefix of the step ids. Each request needs its own, or an old intent would be mistaken for a new one. */
  readonly prefix: string;
}

export interface SystemDiskReplacementPlan {
  readonly steps: readonly SystemDiskReplacementStep[];
  readonly findings: readonly Finding[];
}

export function planSystemDiskReplacement(input: SystemDiskReplacementInput): SystemDiskReplacementPlan {
  const { inventory, installation, survivor, replacement, isWipeAllowed, path, prefix } = input;
  const layout = copyLayout(survivor, deriveUuidSeed(installation, replacement.identity));
  const isOurs = isPartlyPrepared(replacement, layout);
  const findings = [
    ...lintDisksClaimedByDocument([{ disk: replacement, field: path, wipe: isWipeAllowed, isOurs }], inventory),
    ...lintFit(input, layout),
  ];
  if (hasErrors(findings)) return { steps: [], findings };
  const device = diskToStepTargetDevice(replacement);
  const wipes =
    !isOurs && (diskHoldsData(replacement) || replacement.users.length > 0)
      ? [planDiskWipeStep(`${prefix}:wipe`, replacement)]
      : [];
  return {
    findings,
    steps: [
      ...wipes,
      {
        kind: "install:partition",
        id: `${prefix}:partition`,
        title: `partition ${describeDisk(replacement)} with the layout of ${describeDisk(survivor)}`,
        device,
        layout,
        destroys: [replacement.identity],
      },
      {
        kind: "mirror:join",
        id: `${prefix}:join`,
        title: `add ${describeDisk(replacement)} to the system mirror`,
        device,
        members: MIRRORED_PARTITION_ROLES.map((role) => ({
          name: getSystemArrayName(role),
          arrayUuid: deriveSystemArrayUuid(installation, role),
          partUuid: getPartitionByRole(layout, role).partUuid,
        })),
      },
      {
        kind: "mirror:rebuild",
        id: `${prefix}:rebuild`,
        title: `copy the system to ${describeDisk(replacement)} and make it bootable`,
        device,
        installation,
      },
    ],
  };
}

/**
 * Derives the seed for a new disk's UUIDs. They differ from those of the replaced disk, which may come back, and they
 * stay the same when the replacement resumes after a power loss.
 */
function deriveUuidSeed(installation: string, { serial, wwn, byPath }: DiskIdentity): string {
  const disk = [serial, wwn, byPath].join(" ");
  return sha256Of(`corium ${installation} disk ${disk}`).slice(0, 32);
}

/**
 * Copies the surviving disk's layout from its partition sizes alone, because each partition starts where the previous
 * one ends (boot/layout.ts).
 */
function copyLayout(survivor: Disk, name: string): DiskLayout {
  const partUuids = derivePartitionUuids(name);
  let startBytes = PARTITION_ALIGNMENT_BYTES;
  const partitions = SYSTEM_PARTITIONS.map((kind) => {
    const sizeBytes = survivor.partitions.find(({ number }) => number === kind.number)?.sizeBytes ?? 0;
    const partition = { ...kind, partUuid: partUuids[kind.role], startBytes, sizeBytes };
    startBytes += sizeBytes;
    return partition;
  });
  return { diskGuid: formatHexAsGuid(name), sectorBytes: survivor.logicalSectorBytes, partitions };
}

/** Returns true if the disk has the partition table from an earlier attempt at this same replacement. */
const isPartlyPrepared = (disk: Disk, layout: DiskLayout): boolean =>
  layout.partitions.every(({ number, partUuid, role, name }) =>
    disk.partitions.some(
      (found) =>
        found.number === number &&
        found.partUuid?.toLowerCase() === partUuid &&
        (found.label === name || (role === "state" && found.label === UNFINISHED_STATE_PARTITION_NAME)),
    ),
  );

function lintFit({ survivor, replacement, path }: SystemDiskReplacementInput, layout: DiskLayout): Finding[] {
  const refuse = (code: string, message: string, hint: string): Finding[] => [
    { severity: "error", code, path, message: `${describeDisk(replacement)}: ${message}`, hint },
  ];
  const { logicalSectorBytes, sizeBytes } = replacement;
  if (logicalSectorBytes !== survivor.logicalSectorBytes) {
    const message = `this disk has ${logicalSectorBytes}-byte sectors, but ${describeDisk(survivor)} has ${survivor.logicalSectorBytes}-byte sectors`;
    return refuse("sector-size", message, "use a disk with the same logical sector size");
  }
  const data = getPartitionByRole(layout, "data");
  const neededBytes = data.startBytes + data.sizeBytes + gptTableSizeBytes(layout.sectorBytes);
  if (sizeBytes >= neededBytes) return [];
  return refuse(
    "disk-too-small",
    `the disk is too small: it has ${sizeBytes} bytes, but ${neededBytes} are required`,
    "use a larger disk",
  );
}
