/**
 * Inspects an installed system without changing a single byte: no array is started and nothing is mounted read-write.
 */
import type { BootSlot, SlotEnv } from "../../boot/bootenv.ts";
import { decodeSlotEnv } from "../../boot/bootenv.ts";
import { readEspBootEnv } from "../../boot/esp.ts";
import { SLOT_PARTITION_ROLES } from "../../boot/layout.ts";
import type { MirroredPartitionRole } from "../../boot/uuids.ts";
import { MIRRORED_PARTITION_ROLES } from "../../boot/uuids.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { fail } from "../../lib/core/app-error.ts";
import type { Disk } from "../../lib/core/disk.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { Result } from "../../lib/core/result.ts";
import { ok } from "../../lib/core/result.ts";
import type { InstallImageSource } from "../install/model.ts";
import type {
  DiskWithRaidMembers,
  InstalledSystemDisks,
  RaidMemberSuperblock,
  InstalledNodeRecord,
  InstallationInspection,
  InspectedDisk,
} from "./model.ts";
import { parseMemberSuperblock } from "./parse.ts";
import { planSlotWriteOnDisk } from "./plan.ts";
import { checkSlotWrittenOnAllDisks } from "./run-steps.ts";
import { selectUpToDateDisks, formatDiskList, findInstallationId, getSystemPartition } from "./select.ts";
import { examineMember } from "../../raid/mdadm.ts";

export interface InstallationInspectorOptions {
  readonly host: Host;
  readonly image: InstallImageSource;
  /** Reads the node's record from the state partition at this device path. */
  readonly readNode: (device: string) => Promise<Result<InstalledNodeRecord, AppError>>;
}

export async function inspectInstallation(
  options: InstallationInspectorOptions,
  installation: InstalledSystemDisks,
): Promise<Result<InstallationInspection, AppError>> {
  const { host, image } = options;
  const isMirrored = installation.stateArray !== undefined;
  const halves: DiskWithRaidMembers[] = [];
  for (const disk of installation.disks) {
    const members = isMirrored ? await readMembers(host, disk) : ok({});
    if (!members.ok) return members;
    halves.push({ disk, members: members.value });
  }
  const current = selectUpToDateDisks(halves);
  if (!current.ok) return current;
  const node = await options.readNode(getSystemPartition(current.value[0] ?? installation.disks[0], "state").path);
  if (!node.ok) return node;
  const id = findInstallationId(installation, node.value.installation);
  if (id === undefined) return fail("no-id", `failed to find the installation ID on ${formatDiskList(current.value)}`);

  const disks: InspectedDisk[] = [];
  for (const half of halves) {
    const env = await readEspBootEnv(host, getSystemPartition(half.disk, "esp").path);
    const isOwn = env.ok && env.value.id === id;
    disks.push({ ...half, isCurrent: current.value.includes(half.disk), ...(isOwn && { env: env.value }) });
  }
  const slots: Partial<Record<BootSlot, SlotEnv>> = {};
  const fresh: BootSlot[] = [];
  for (const slot of ["A", "B"] as const) {
    const env = await readSlotEnv(host, current.value, slot);
    if (env === undefined) continue;
    slots[slot] = env;
    if (env.rootHash !== image.rootHash) continue;
    const copies = current.value.map((disk) => planSlotWriteOnDisk(disk, id, slot, image, env));
    const found = await checkSlotWrittenOnAllDisks({ copies }, { host, secrets: new Map(), report: () => undefined });
    if (found.ok && found.value === "done") fresh.push(slot);
  }
  return ok({ id, isMirrored, disks, slots, fresh, node: node.value });
}

/** A member that cannot be read is an error, because its disk would count as stale although it may be the newer one. */
async function readMembers(host: Host, disk: Disk): Promise<Result<DiskWithRaidMembers["members"], AppError>> {
  const members: Partial<Record<MirroredPartitionRole, RaidMemberSuperblock>> = {};
  for (const role of MIRRORED_PARTITION_ROLES) {
    const examined = await examineMember(host, getSystemPartition(disk, role).path);
    if (!examined.ok) return examined;
    const member = parseMemberSuperblock(examined.value);
    if (member !== undefined) members[role] = member;
  }
  return ok(members);
}

/** Reads `slot.env` with debugfs, so that the kernel does not have to mount a filesystem that may be corrupt. */
async function readSlotEnv(host: Host, disks: readonly Disk[], slot: BootSlot): Promise<SlotEnv | undefined> {
  for (const disk of disks) {
    const argv = ["debugfs", "-R", "cat /slot.env", getSystemPartition(disk, SLOT_PARTITION_ROLES[slot].boot).path];
    const env = decodeSlotEnv((await host.exec({ argv, maxOutputBytes: 65_536 })).stdout);
    if (env !== undefined) return env;
  }
  return undefined;
}
