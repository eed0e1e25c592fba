/**
 * Plans the renewal of an inspected installation. The planner is pure.
 *
 * The slot that boots is never written. The other slot is marked bad, written and read back. Then the bootloader is
 * updated, and a single write of the boot environment makes the new slot the good one. No progress has to be stored,
 * because after a power loss a new inspection yields the remaining steps.
 */
import type { BootEnv, BootSlot, SlotEnv } from "../../boot/bootenv.ts";
import { encodeSlotEnv, FIRST_BOOT_ENV_GENERATION, findNewestBootEnv, otherSlot } from "../../boot/bootenv.ts";
import {
  listSlotArgs,
  MAX_SLOT_ARGS_LENGTH,
  withDocumentKernelArgs,
  withRenewalKernelArgs,
} from "../../boot/slot-args.ts";
import { PARTITION_ALIGNMENT_BYTES, SLOT_PARTITION_ROLES } from "../../boot/layout.ts";
import type { MirroredPartitionRole } from "../../boot/uuids.ts";
import { getSystemArrayName, deriveSystemArrayUuid, derivePartitionUuids } from "../../boot/uuids.ts";
import { isOlderVersion } from "../../lib/bundle/upgrade-rules.ts";
import { k0sMinorDistance } from "../../lib/bundle/model.ts";
import { describeDisk } from "../../disks/describe.ts";
import { diskToStepTargetDevice } from "../../disks/plan.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { fail } from "../../lib/core/app-error.ts";
import type { Disk } from "../../lib/core/disk.ts";
import type { Result } from "../../lib/core/result.ts";
import { ok } from "../../lib/core/result.ts";
import { arrayDevicePath } from "../../raid/argv.ts";
import type { InstallImageSource, InstallBootloaderStep, InstallerWriteSlotStep } from "../install/model.ts";
import { checkLockedNodeRelease, checkOsRenewalRelease } from "./check-release.ts";
import type {
  WriteBootEnvStep,
  BootMediaRelease,
  OsRenewalPlan,
  RenewSlotStep,
  OsRenewalStep,
  InstallationInspection,
} from "./model.ts";
import { formatDiskList, getSystemPartition } from "./select.ts";

export function planOsRenewal(
  inspection: InstallationInspection,
  medium: BootMediaRelease,
  nowMs: number,
): Result<OsRenewalPlan, AppError> {
  const { id, slots, node } = inspection;
  const disks = currentDisksOf(inspection);
  const before = currentBootEnv(inspection, nowMs);
  const [kept, other] = [before.good, otherSlot(before.good)];
  const installedVersion = slots[kept]?.version ?? node.version;
  const lockedCheck = checkLockedNodeRelease(medium, slots[kept] ?? slots[other], node);
  if (!lockedCheck.ok) return lockedCheck;
  const releaseCheck = checkOsRenewalRelease(medium, installedVersion, node);
  if (!releaseCheck.ok) return releaseCheck;
  const carried = (slots[kept] ?? slots[other])?.args;
  // A renewal has no trial boot, so arguments that failed one could leave the node unable to boot.
  const hasFailed = carried !== undefined && carried === node.failedKernelArgs;
  const usable = hasFailed ? withDocumentKernelArgs(carried, {}) : carried;
  const args =
    medium.image.signedKernelArgs ?? (usable === undefined ? medium.args : withRenewalKernelArgs(usable, medium.args));
  const hasNewArgs = carried !== undefined && args !== carried;
  if (hasNewArgs && args.length > MAX_SLOT_ARGS_LENGTH) {
    const message = `the kernel arguments of this boot and of the node have ${args.length} characters together, but the limit is ${MAX_SLOT_ARGS_LENGTH}`;
    return fail("too-long", message, { hint: "boot the media with fewer arguments" });
  }
  const isFresh = inspection.fresh.includes(kept) && !hasNewArgs;
  const slotSizeCheck = isFresh ? ok(undefined) : checkSlotSize(inspection, other, medium.image);
  if (!slotSizeCheck.ok) return slotSizeCheck;

  const stale = inspection.disks.filter(({ isCurrent }) => !isCurrent);
  const loaders = disks.map((disk, index) => loaderStep(disk, index, id));
  const envStep = (name: string, title: string, env: BootEnv): WriteBootEnvStep => ({
    kind: "renew:environment",
    id: `renew:${name}`,
    title,
    esps: loaders.map(({ espPartUuid, sectorBytes }) => ({ espPartUuid, sectorBytes })),
    env,
    staleGeneration: Math.max(0, ...stale.map((each) => each.env?.generation ?? 0)),
  });
  const { generation } = before;
  // GRUB keeps offering the old release, unless it is gone or its k0s must not open the datastore again.
  const isOffered = slots[kept] !== undefined && k0sMinorDistance(node.runs ?? medium, medium) === 0;
  const after: BootEnv = {
    id,
    generation: generation + 2,
    good: other,
    state: { ...before.state, [kept]: isOffered ? "good" : "fail", [other]: "good" },
  };
  const steps: readonly OsRenewalStep[] = isFresh
    ? [...loaders, envStep("switch", `boot slot ${kept} from now on`, { ...before, generation: generation + 1 })]
    : [
        envStep("withdraw", `mark slot ${other} as not bootable`, {
          ...before,
          generation: generation + 1,
          state: { ...before.state, [other]: before.state[other] === "void" ? "void" : "fail" },
        }),
        slotStep(inspection, other, medium, args),
        ...loaders,
        envStep("switch", `boot slot ${other} from now on`, after),
      ];
  const summary = [
    `node: ${node.name}, installation ${id}`,
    `disk: ${formatDiskList(disks)}${inspection.isMirrored && disks.length === 1 ? ", one half of a mirror" : ""}`,
    ...(stale.length === 0
      ? []
      : [`stale mirror disk, not written now (the node re-adds it): ${formatDiskList(stale.map(({ disk }) => disk))}`]),
    `from: ${describeRelease(installedVersion ?? "an unknown release", node.runs?.k0sVersion)} in slot ${kept}`,
    isFresh
      ? "to: the same release, which is intact; only the boot loader and boot environment are repaired"
      : `to: ${describeRelease(medium.version, medium.k0sVersion)} in slot ${other}`,
    `kernel arguments${carried === undefined ? " (from this boot; the node's own are unreadable)" : ""}: ${listSlotArgs(args).join(" ") || "none"}`,
    ...(node.encryption === "locked" ? [LOCKED_WARNING] : []),
    ...(medium.argWarnings ?? []).map((warning) => `warning: ${warning}`),
  ];
  return ok({ installation: id, node: node.name, summary, steps });
}

const LOCKED_WARNING = "warning: the TPM did not unlock the node's state; its next boot may need the recovery key";

const currentDisksOf = ({ disks }: InstallationInspection): readonly Disk[] =>
  disks.flatMap(({ disk, isCurrent }) => (isCurrent ? [disk] : []));

const describeRelease = (version: string, k0sVersion: string | undefined): string =>
  k0sVersion === undefined ? version : `${version} with k0s ${k0sVersion}`;

/**
 * Returns the current boot environment without any trial, with the highest generation that any disk may hold.
 *
 * If the environment is lost, the slot with the later release counts as the good one. After a change of kernel
 * arguments both slots hold the same release, and the node's record decides. An absent disk may then hold any
 * generation, so the minutes since 1970 are used, which exceed the number of writes ever made.
 */
function currentBootEnv({ id, disks, slots, node }: InstallationInspection, nowMs: number): BootEnv {
  const found = findNewestBootEnv(disks.flatMap(({ isCurrent, env }) => (isCurrent && env !== undefined ? [env] : [])));
  const floor = found?.generation ?? FIRST_BOOT_ENV_GENERATION + Math.floor(nowMs / 60_000);
  const generation = Math.max(floor, ...disks.map(({ env }) => env?.generation ?? 0));
  if (found !== undefined) return { id, generation, good: found.good, state: found.state };
  const { A, B } = slots;
  const isB =
    B !== undefined &&
    (A === undefined || (A.version === B.version ? node.goodSlot === "B" : isOlderVersion(A.version, B.version)));
  return { id, generation, good: isB ? "B" : "A", state: isB ? { A: "fail", B: "good" } : { A: "good", B: "fail" } };
}

function checkSlotSize(
  { isMirrored, disks }: InstallationInspection,
  slot: BootSlot,
  { rootBytes }: InstallImageSource,
): Result<void, AppError> {
  const { boot, root } = SLOT_PARTITION_ROLES[slot];
  for (const { disk, members } of disks.filter(({ isCurrent }) => isCurrent)) {
    if (isMirrored && (members[boot] === undefined || members[root] === undefined)) {
      return fail("no-array", `slot ${slot} on ${describeDisk(disk)} is no longer a member of a RAID array`, {
        hint: REINSTALL_HINT,
      });
    }
    const slotBytes = members[root]?.arrayBytes ?? getSystemPartition(disk, root).sizeBytes;
    if (slotBytes < rootBytes) {
      const message = `slot ${slot} on ${describeDisk(disk)} is too small: it has ${slotBytes} bytes, but ${rootBytes} are required`;
      return fail("slot-too-small", message, { hint: REINSTALL_HINT });
    }
  }
  return ok(undefined);
}

const REINSTALL_HINT = "this system must be reinstalled; its data disks can be kept";

/**
 * Builds the step for a slot on one disk. It also works for RAID members, because their superblock is at the end of the
 * partition.
 */
export const planSlotWriteOnDisk = (
  disk: Disk,
  id: string,
  slot: BootSlot,
  image: InstallImageSource,
  env: SlotEnv,
): InstallerWriteSlotStep => ({
  kind: "install:slot",
  id: "renew:slot",
  title: `write Corium ${env.version} to slot ${slot}`,
  slot,
  image,
  rootPath: getSystemPartition(disk, SLOT_PARTITION_ROLES[slot].root).path,
  bootPath: getSystemPartition(disk, SLOT_PARTITION_ROLES[slot].boot).path,
  bootUuid: derivePartitionUuids(id)[SLOT_PARTITION_ROLES[slot].boot],
  slotEnv: new TextDecoder().decode(encodeSlotEnv(env)),
});

function slotStep(
  inspection: InstallationInspection,
  slot: BootSlot,
  { version, image }: BootMediaRelease,
  args: string,
): RenewSlotStep {
  const { id, isMirrored } = inspection;
  const disks = currentDisksOf(inspection);
  const env = { version, args, rootHash: image.rootHash, hashOffsetBytes: image.hashOffsetBytes };
  const copies = disks.map((disk) => planSlotWriteOnDisk(disk, id, slot, image, env));
  const [first] = copies;
  if (first === undefined) throw new Error("cannot plan a renewal without a disk");
  const { boot, root } = SLOT_PARTITION_ROLES[slot];
  const pathOf = (role: MirroredPartitionRole): string =>
    isMirrored ? arrayDevicePath(deriveSystemArrayUuid(id, role)) : `/dev/disk/by-partuuid/${membersOf(role)[0]}`;
  const membersOf = (role: MirroredPartitionRole): readonly string[] =>
    disks.map((disk) => getSystemPartition(disk, role).partUuid);
  return {
    kind: "renew:slot",
    id: first.id,
    title: first.title,
    arrays: (isMirrored ? [boot, root] : []).map((role) => ({
      name: getSystemArrayName(role),
      uuid: deriveSystemArrayUuid(id, role),
      members: membersOf(role),
    })),
    write: { ...first, rootPath: pathOf(root), bootPath: pathOf(boot) },
    copies,
  };
}

const loaderStep = (disk: Disk, index: number, installation: string): InstallBootloaderStep => ({
  kind: "install:loader",
  id: index === 0 ? "renew:loader" : "renew:loader:mirror",
  title: `update the boot loader on ${describeDisk(disk)}`,
  device: diskToStepTargetDevice(disk),
  biosPartUuid: getSystemPartition(disk, "bios").partUuid,
  // The BIOS boot partition is the first partition of the layout.
  biosStartBytes: PARTITION_ALIGNMENT_BYTES,
  biosSizeBytes: getSystemPartition(disk, "bios").sizeBytes,
  espPartUuid: getSystemPartition(disk, "esp").partUuid,
  sectorBytes: disk.logicalSectorBytes,
  installation,
});
