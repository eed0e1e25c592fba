/** Executes the replacement of one disk in a running mirrored system. */
import type { AppError } from "../../../lib/core/app-error.ts";
import { fail } from "../../../lib/core/app-error.ts";
import type { Host } from "../../../lib/core/ports.ts";
import type { Result } from "../../../lib/core/result.ts";
import { ok } from "../../../lib/core/result.ts";
import type { StepExecutorsByKind, StepContext, StepState } from "../../../lib/core/step.ts";
import { diskStepExecutors } from "../../../disks/run-steps.ts";
import { withEspLock } from "../../../boot/esp-lock.ts";
import { readSystemMirror } from "../../../boot/mirror/read.ts";
import { syncBootloader, isBootloaderInSync } from "../../../boot/mirror/loader.ts";
import type { MirrorDisk } from "../../../boot/mirror/model.ts";
import { ONE_MINUTE_MS, runOrFail } from "../../../disks/tool.ts";
import { arrayDevicePath } from "../../../raid/argv.ts";
import { parseMdadmDetailExport, parseMemberArrayUuid } from "../../../raid/parse.ts";
import { hasActiveFlag, writeActiveFlag } from "../../install/active-flag.ts";
import { partitionPathByUuid } from "../../install/block-tools.ts";
import {
  finishInterruptedInstall,
  isDiskMarkedComplete,
  writePartitionTableExecutor,
} from "../../install/write-table.ts";
import type { MirrorJoinStep, MirrorRebuildStep, SystemDiskReplacementStep } from "./model.ts";

const POLL_MS = 5_000;

export const systemDiskReplacementExecutors: StepExecutorsByKind<SystemDiskReplacementStep> = {
  "disk:wipe": diskStepExecutors["disk:wipe"],
  "install:partition": writePartitionTableExecutor,
  "mirror:join": {
    argv: ({ members }) => members.map(({ name, partUuid }) => addArgv(`/dev/md/${name}`, partUuid)),
    check: checkJoined,
    run: joinArrays,
  },
  "mirror:rebuild": { argv: () => [], check: checkRebuilt, run: rebuild },
};

/**
 * `array` must be a short device path, because mdadm 4.4 does not modify an array given as `/dev/disk/by-id/md-uuid-…`.
 */
const addArgv = (array: string, partUuid: string): readonly string[] => [
  "mdadm",
  array,
  "--add",
  partitionPathByUuid(partUuid),
];

async function isMember(host: Host, arrayUuid: string, partUuid: string): Promise<boolean> {
  const argv = ["mdadm", "--detail", "--export", arrayDevicePath(arrayUuid)];
  const detail = await host.exec({ argv, timeoutMs: ONE_MINUTE_MS });
  const real = await host.files.realpath(partitionPathByUuid(partUuid));
  return (
    detail.exitCode === 0 &&
    real.ok &&
    parseMdadmDetailExport(detail.stdout).members.some(({ path }) => path === real.value)
  );
}

async function checkJoined(
  { device, members }: MirrorJoinStep,
  { host }: StepContext,
): Promise<Result<StepState, AppError>> {
  for (const { arrayUuid, partUuid } of members) if (!(await isMember(host, arrayUuid, partUuid))) return ok("todo");
  // Power may have been lost before the rename, and an installer erases a disk with the old name as unfinished.
  return ok((await isDiskMarkedComplete(host, device.path)) ? "done" : "todo");
}

async function joinArrays({ members }: MirrorJoinStep, { host }: StepContext): Promise<Result<void, AppError>> {
  for (const { name, arrayUuid, partUuid } of members) {
    if (await isMember(host, arrayUuid, partUuid)) continue;
    const running = await host.files.realpath(arrayDevicePath(arrayUuid));
    if (!running.ok) return fail("mirror", `array ${name} is not running`, { cause: running.error });
    const array = running.value;
    // Remove detached and failed members. There may be none, so errors are ignored.
    for (const removalArgs of [
      ["--fail", "detached", "--remove", "detached"],
      ["--remove", "failed"],
    ])
      await host.exec({ argv: ["mdadm", array, ...removalArgs], timeoutMs: ONE_MINUTE_MS });
    // An array that has not been written to does not rebuild, so make it writable. The error for one that already is
    // can be ignored.
    await host.exec({ argv: ["mdadm", "--readwrite", array], timeoutMs: ONE_MINUTE_MS });
    const path = partitionPathByUuid(partUuid);
    const examined = await host.exec({ argv: ["mdadm", "--examine", "--export", path], timeoutMs: ONE_MINUTE_MS });
    // A superblock remains if power was lost after the member was added, and mdadm does not add a device that still has
    // one.
    if (parseMemberArrayUuid(examined.stdout) !== undefined) {
      const cleared = await runOrFail(host, ["mdadm", "--zero-superblock", path]);
      if (!cleared.ok) return cleared;
    }
    const added = await runOrFail(host, addArgv(array, partUuid));
    if (!added.ok) return fail("mirror", `failed to add the disk to array ${name}`, { cause: added.error });
  }
  const state = members.find(({ name }) => name === "corium-state");
  const renamed =
    state === undefined ? ok(false) : await finishInterruptedInstall(host, partitionPathByUuid(state.partUuid));
  return renamed.ok ? ok(undefined) : renamed;
}

interface DiskPair {
  readonly source: MirrorDisk;
  readonly target: MirrorDisk;
}

async function findPair(host: Host, step: MirrorRebuildStep): Promise<Result<DiskPair, AppError>> {
  const mirror = await readSystemMirror(host, step.installation);
  if (!mirror.ok) return mirror;
  const { disks } = mirror.value;
  const target = disks.find(({ path }) => path === step.device.path);
  const source = disks.find((disk) => disk !== target && disk.isInSync);
  if (target === undefined) return fail("disk-gone", `disk ${step.device.path} is no longer present`);
  if (source === undefined) return fail("mirror", "no other system disk has a complete copy to rebuild from");
  return ok({ source, target });
}

async function checkRebuilt(step: MirrorRebuildStep, { host }: StepContext): Promise<Result<StepState, AppError>> {
  const pair = await findPair(host, step);
  if (!pair.ok) return pair;
  const { source, target } = pair.value;
  // Only the new disk needs the active flag. The other one has none if an earlier release installed it.
  if (!target.isInSync || !(await hasActiveFlag(host, target.path))) return ok("todo");
  return withEspLock(host, async () => ok((await isBootloaderInSync(host, source, target)) ? "done" : "todo"));
}

async function rebuild(step: MirrorRebuildStep, { host, report }: StepContext): Promise<Result<void, AppError>> {
  for (;;) {
    const pair = await findPair(host, step);
    if (!pair.ok) return pair;
    const { source, target } = pair.value;
    if (target.missingRoles.length > 0) {
      return fail("member-failed", `${target.path} is no longer a member of ${target.missingRoles.join(", ")}`, {
        hint: "the system is still running on the other disk; check `cctl status`, and use a different replacement disk",
      });
    }
    if (target.isInSync) {
      const copied = await withEspLock(host, () => syncBootloader(host, source, target));
      if (!copied.ok) return copied;
      return (await hasActiveFlag(host, target.path)) ? ok(undefined) : writeActiveFlag(host, target.path);
    }
    report(`copying the system to ${target.path}`);
    await host.clock.sleep(POLL_MS);
  }
}
