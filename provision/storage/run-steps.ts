import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Result } from "../../lib/core/result.ts";
import type { StepExecutorsByKind, StepBase, StepContext, StepExecutor } from "../../lib/core/step.ts";
import type { StepTargetDevice } from "../../disks/model.ts";
import { verifyDeviceIdentities, diskStepExecutors } from "../../disks/run-steps.ts";
import { listMountedFilesystems } from "../../disks/read-inventory.ts";
import { resolveDiskRef } from "../../disks/select.ts";
import type { Document, LuksSpec } from "../../config/document.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { DiskInventory } from "../../lib/core/disk.ts";
import type { Secret } from "../../lib/core/secret.ts";
import { ok } from "../../lib/core/result.ts";
import { SECURE_BOOT_PCRS } from "../../luks/argv.ts";
import { readAndProbeTpm } from "../../luks/system/probe-tpm.ts";
import { probeLuksVolume, readTpmFacts } from "../../luks/volumes.ts";
import type { ProbedLuksVolume } from "../../luks/model.ts";
import { luksStepExecutors } from "../../luks/run-steps.ts";
import { raidExecutors } from "../../raid/run-steps.ts";
import { toMdadmUuid } from "../../raid/argv.ts";
import type { LuksVolumeProbeResults, StorageStep } from "./entry-plan.ts";
import { raidReplaceExecutors } from "../../raid/replace-disk.ts";
import { systemDiskReplacementExecutors } from "./mirror/replace-disk.ts";
import type { InstalledMountUnit } from "../../render/mount-plan.ts";
import { parseInstalledMountUnit, systemdUnitDirectory } from "../../render/mount-plan.ts";
import type { DiskReplacementStep } from "./replace-plan.ts";
import { listOwnedStorageUuids } from "./ownership.ts";
import type { StorageOwnershipInput } from "./ownership.ts";
import { diskToLuksLocation } from "./volume-ownership.ts";

/** Wraps an executor so that it first verifies that each device path still leads to the disk that was planned. */
function withDeviceCheck<S extends StepBase>(
  executor: StepExecutor<S>,
  devicesOf: (step: S) => readonly StepTargetDevice[],
): StepExecutor<S> {
  return {
    argv: (step) => executor.argv(step),
    check: (step, context) => executor.check(step, context),
    async run(step: S, context: StepContext): Promise<Result<void, AppError>> {
      const confirmed = await verifyDeviceIdentities(context.host, devicesOf(step));
      return confirmed.ok ? executor.run(step, context) : confirmed;
    },
  };
}

export const storageStepExecutors: StepExecutorsByKind<StorageStep> = {
  ...diskStepExecutors,
  ...raidExecutors,
  ...luksStepExecutors,
  "raid:create": withDeviceCheck(raidExecutors["raid:create"], (step) => [...step.members, ...step.spares]),
  "raid:assemble": withDeviceCheck(raidExecutors["raid:assemble"], (step) => step.members),
  "luks:key": withDeviceCheck(luksStepExecutors["luks:key"], (step) => [step.device]),
  "luks:format": withDeviceCheck(luksStepExecutors["luks:format"], (step) => [step.device]),
  "luks:enroll": withDeviceCheck(luksStepExecutors["luks:enroll"], (step) => [step.device]),
};

export const diskReplacementExecutors: StepExecutorsByKind<DiskReplacementStep> = {
  ...raidReplaceExecutors,
  ...systemDiskReplacementExecutors,
  "raid:add": withDeviceCheck(raidReplaceExecutors["raid:add"], (step) => [step.member]),
  "raid:retire": withDeviceCheck(raidReplaceExecutors["raid:retire"], (step) => [step.member]),
};

/**
 * Reads what the planner for encrypted volumes needs besides the inventory. Headers that the node has no record of are
 * probed with the declared unlock method. This works only on plain disks, because a volume in an array cannot be opened
 * until the array runs.
 */
export async function probeLuksVolumes(
  host: Host,
  document: Pick<Document, "luks">,
  records: StorageOwnershipInput,
  keyOf: (spec: LuksSpec) => Promise<Result<Secret | undefined, AppError>>,
): Promise<Result<LuksVolumeProbeResults, AppError>> {
  const needsTpm = document.luks.some(({ unlock }) => unlock === "tpm2");
  const tpm = await (needsTpm ? readAndProbeTpm(host, SECURE_BOOT_PCRS) : readTpmFacts(host));
  const probed = new Map<string, ProbedLuksVolume>();
  const passphrases = new Map<string, Secret>();
  for (const spec of document.luks) {
    // A URL is fetched only to open a volume, because a server may provide a secret only once.
    const isLocal = spec.unlock === "passphrase" && spec.passphraseFrom?.url === undefined;
    const local = isLocal ? await keyOf(spec) : undefined;
    if (local?.ok === true && local.value !== undefined) passphrases.set(spec.name, local.value);
    const path = findUnrecordedHeader(spec, records.inventory, listOwnedStorageUuids(records));
    if (path === undefined) continue;
    const resolved = spec.unlock === "tpm2" ? ok("tpm2" as const) : (local ?? (await keyOf(spec)));
    if (!resolved.ok && resolved.error.code === "superseded") return resolved;
    // Without wipe, the planner refuses the disk anyway.
    if (!resolved.ok && spec.wipe) {
      return fail(
        "secret",
        `cannot tell whether to keep or erase the encrypted volume on ${path} without its passphrase`,
        {
          cause: resolved.error,
          hint: "make the passphrase available, then try again; the volume is erased only if the passphrase does not open it",
        },
      );
    }
    const key = resolved.ok ? resolved.value : undefined;
    if (key === undefined || (key === "tpm2" && tpm.versionMajor !== 2)) continue;
    const found = await probeLuksVolume(host, path, key);
    if (!found.ok) return found;
    if (found.value !== undefined) probed.set(spec.name, found.value);
  }
  return ok({ tpm, probed, passphrases });
}

/** Reads the mount units that this document, or an earlier one in an unfinished first boot, created. */
export async function readInstalledMountUnits(host: Host): Promise<Result<readonly InstalledMountUnit[], AppError>> {
  const listed = await host.files.list(systemdUnitDirectory);
  if (!listed.ok && listed.error.code !== "ENOENT") return listed;
  const written: InstalledMountUnit[] = [];
  for (const unit of listed.ok ? listed.value.filter((name) => name.endsWith(".mount")).toSorted() : []) {
    const text = await host.files.readText(`${systemdUnitDirectory}/${unit}`);
    if (!text.ok && text.error.code !== "ENOENT") return text;
    const mount = text.ok ? parseInstalledMountUnit(unit, text.value) : undefined;
    if (mount !== undefined) written.push(mount);
  }
  return ok(written);
}

/** Lists the contents of each of the document's mount points that is not mounted yet, which a mount would hide. */
export async function listFilesHiddenByMounts(
  host: Host,
  { disks, raid, luks }: Pick<Document, "disks" | "raid" | "luks">,
): Promise<Result<ReadonlyMap<string, readonly string[]>, AppError>> {
  const points = [...disks, ...raid, ...luks].flatMap(({ mountPoint }) => mountPoint ?? []);
  const hidden = new Map<string, readonly string[]>();
  if (points.length === 0) return ok(hidden);
  const mounted = new Set((await listMountedFilesystems(host)).map(({ point }) => point));
  for (const point of points.filter((each) => !mounted.has(each))) {
    const listed = await host.files.list(point);
    if (!listed.ok && !["ENOENT", "ENOTDIR"].includes(listed.error.code)) return listed;
    if (listed.ok && listed.value.length > 0) hidden.set(point, listed.value.toSorted());
  }
  return ok(hidden);
}

/** Returns the path of a disk that holds only a LUKS volume that the node has no record of. */
function findUnrecordedHeader(
  spec: LuksSpec,
  inventory: DiskInventory,
  ownedUuids: readonly string[],
): string | undefined {
  const disk = resolveDiskRef(spec.device, inventory);
  if (!disk.ok || disk.value.users.length > 0) return undefined;
  const uuid = diskToLuksLocation(disk.value).headerUuid;
  return uuid === undefined || ownedUuids.includes(toMdadmUuid(uuid)) ? undefined : disk.value.path;
}
