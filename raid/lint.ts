import type { RaidSpec } from "../config/document.ts";
import type { Disk } from "../lib/core/disk.ts";
import type { Finding } from "../lib/core/finding.ts";

/**
 * Reports errors and wasted capacity when these disks form one array. `members` is in declared order and excludes the
 * spares.
 */
export function lintRaidArray(
  spec: RaidSpec,
  field: string,
  members: readonly Disk[],
  spares: readonly Disk[],
): readonly Finding[] {
  const findings: Finding[] = [];
  const all = [...members, ...spares];
  const path = `${field}.devices`;
  if (new Set(all.map((disk) => disk.logicalSectorBytes)).size > 1) {
    const list = all.map((disk) => `${disk.path} ${disk.logicalSectorBytes}`).join(", ");
    findings.push({
      severity: "error",
      code: "mixed-sectors",
      path,
      message: `the disks of array ${spec.name} have different sector sizes: ${list} bytes`,
      hint: "use disks with the same sector size; in a mixed array, a 512-byte write is not atomic on a 4096-byte disk",
    });
  }
  const sizes = members.map((disk) => disk.sizeBytes);
  const smallestBytes = Math.min(...sizes);
  const wastedBytes = sizes.reduce((sum, size) => sum + size - smallestBytes, 0);
  // RAID 0 uses all the space of unequal members by creating zones, but its last zone is only as fast as the disks that
  // remain there.
  if (members.length > 0 && wastedBytes > 0) {
    findings.push({
      severity: "warning",
      code: "unequal-sizes",
      path,
      message:
        spec.level === 0
          ? `the disks of array ${spec.name} differ in size: the last ${wastedBytes} bytes are not striped across all disks`
          : `the disks of array ${spec.name} differ in size: ${wastedBytes} bytes of capacity will be unused`,
    });
  }
  for (const [index, spare] of spares.entries()) {
    if (spare.sizeBytes >= smallestBytes) continue;
    findings.push({
      severity: "error",
      code: "spare-too-small",
      path: `${field}.spares[${index}]`,
      message: `spare ${spare.path} (${spare.sizeBytes} bytes) is smaller than the smallest array member (${smallestBytes} bytes)`,
      hint: "use a spare at least as large as the smallest member; mdadm refuses a smaller one",
    });
  }
  if (spec.level === 5 || spec.level === 6) {
    findings.push({
      severity: "warning",
      code: "write-hole",
      path: `${field}.level`,
      message: `RAID ${spec.level} has a write hole: a power loss while the array is degraded can corrupt data that was not being written, and the array then starts only after you confirm it`,
      hint: "use level 1 or 10, or a UPS",
    });
  }
  return findings;
}
