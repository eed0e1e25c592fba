/** Writes the partition table, and later renames the state partition to mark the installation as complete. */
import type { AppError } from "../../lib/core/app-error.ts";
import type { ExecResult, Host } from "../../lib/core/ports.ts";
import type { Result } from "../../lib/core/result.ts";
import type { StepContext, StepExecutor, StepState } from "../../lib/core/step.ts";
import { ONE_MINUTE_MS, runOrFail } from "../../disks/tool.ts";
import type { MakeBootableStep, InstallerPartitionStep } from "./model.ts";
import { verifyDeviceIdentities } from "../../disks/run-steps.ts";
import { BOOT_ENV_PATH, decodeBootEnv, createInitialBootEnv } from "../../boot/bootenv.ts";
import { writeEspBootEnv } from "../../boot/esp.ts";
import { ok } from "../../lib/core/result.ts";
import { hasActiveFlag, writeActiveFlag } from "./active-flag.ts";
import {
  ddFromStdinArgv,
  partitionPathByUuid,
  flushAndSettleDevice,
  checkInstallStepByMounting,
} from "./block-tools.ts";
import { renderInstallMarker } from "./marker.ts";
import {
  renderInstallingSfdiskScript,
  matchesDiskLayout,
  STATE_PARTITION_NAME,
  STATE_PARTITION_NUMBER,
  stateLabelFromSfdiskJson,
} from "./table.ts";

const sfdiskArgv = (path: string): readonly string[] => [
  "sfdisk",
  "--wipe",
  "always",
  "--wipe-partitions",
  "always",
  "--lock",
  path,
];

export const writePartitionTableExecutor: StepExecutor<InstallerPartitionStep> = {
  argv: ({ device }) => [sfdiskArgv(device.path)],
  check: checkTable,
  run: writeTable,
};

export const makeBootableExecutor: StepExecutor<MakeBootableStep> = {
  argv: ({ disks }) => disks.map(({ device }) => relabelArgv(device.path)),
  check: checkBootable,
  run: makeBootable,
};

async function checkTable(
  { device, layout }: InstallerPartitionStep,
  { host }: StepContext,
): Promise<Result<StepState, AppError>> {
  const dump = await host.exec({ argv: ["sfdisk", "--json", device.path], timeoutMs: ONE_MINUTE_MS });
  return ok(dump.exitCode === 0 && matchesDiskLayout(dump.stdout, layout) ? "done" : "todo");
}

async function writeTable(step: InstallerPartitionStep, { host }: StepContext): Promise<Result<void, AppError>> {
  const { device, layout } = step;
  const confirmed = await verifyDeviceIdentities(host, [device]);
  if (!confirmed.ok) return confirmed;
  const marked = await runOrFail(host, ddFromStdinArgv(device.path), {
    stdin: renderInstallMarker(layout.diskGuid.replaceAll("-", "")),
  });
  if (!marked.ok) return marked;
  const partitioned = await runOrFail(host, sfdiskArgv(device.path), { stdin: renderInstallingSfdiskScript(layout) });
  if (!partitioned.ok) return partitioned;
  return flushAndSettleDevice(host, device.path);
}

// --- the final step: making the disk bootable ---

const relabelArgv = (path: string): readonly string[] => [
  "sfdisk",
  "--part-label",
  path,
  String(STATE_PARTITION_NUMBER),
  STATE_PARTITION_NAME,
];

/**
 * The kernel cannot reread a table whose partitions are mounted or in an array, and it does not need to know the new
 * name.
 */
const withoutKernelReread = ([program = "", ...rest]: readonly string[]): readonly string[] => [
  program,
  "--no-reread",
  "--no-tell-kernel",
  ...rest,
];

async function checkBootable(step: MakeBootableStep, { host }: StepContext): Promise<Result<StepState, AppError>> {
  for (const { device, espPartUuid } of step.disks) {
    if (!(await isDiskMarkedComplete(host, device.path))) return ok("todo");
    if (!(await hasActiveFlag(host, device.path))) return ok("todo");
    const state = await checkInstallStepByMounting(
      host,
      partitionPathByUuid(espPartUuid),
      "vfat",
      async (mountPoint) => {
        // The file may exist but be empty, because FAT makes a file's name durable before its size.
        const bytes = await host.files.read(`${mountPoint}/${BOOT_ENV_PATH}`);
        const env = bytes.ok ? decodeBootEnv(bytes.value) : bytes;
        return env.ok && env.value.id === step.installation;
      },
    );
    if (!state.ok || state.value === "todo") return state;
  }
  return ok("done");
}

/**
 * Requires the final name in both copies of the GPT, because a power loss during the rename leaves the old primary
 * table beside the new backup.
 */
const isComplete = (dump: ExecResult): boolean =>
  stateLabelFromSfdiskJson(dump.stdout) === STATE_PARTITION_NAME && !/GPT table is corrupt/.test(dump.stderr);

/** Returns true if the disk's state partition has its final name. */
export async function isDiskMarkedComplete(host: Host, diskPath: string): Promise<boolean> {
  const dump = await host.exec({ argv: ["sfdisk", "--json", diskPath], timeoutMs: ONE_MINUTE_MS });
  return dump.exitCode === 0 && isComplete(dump);
}

/**
 * Writes the boot environment, from which point the boot media's GRUB prefers this disk, and then renames the state
 * partition to mark the installation complete. In a mirror, neither disk is marked complete until both can boot.
 */
async function makeBootable(step: MakeBootableStep, { host }: StepContext): Promise<Result<void, AppError>> {
  for (const { espPartUuid } of step.disks) {
    const written = await writeEspBootEnv(
      host,
      partitionPathByUuid(espPartUuid),
      createInitialBootEnv(step.installation),
    );
    if (!written.ok) return written;
  }
  for (const { device } of step.disks) {
    const confirmed = await verifyDeviceIdentities(host, [device]);
    if (!confirmed.ok) return confirmed;
    const renamed = await runOrFail(
      host,
      step.disks.length === 1 ? relabelArgv(device.path) : withoutKernelReread(relabelArgv(device.path)),
    );
    if (!renamed.ok) return renamed;
    const flagged = await writeActiveFlag(host, device.path);
    if (!flagged.ok) return flagged;
    const settled = await flushAndSettleDevice(host, device.path);
    if (!settled.ok) return settled;
  }
  return ok(undefined);
}

/**
 * Renames the state partition of a disk that booted although power was lost between writing its boot environment and
 * the rename. No installer then mistakes it for a partial installation. The kernel keeps its own copy of the table
 * meanwhile. Returns true if it renamed the partition.
 */
export async function finishInterruptedInstall(
  host: Host,
  statePartition: string,
  beforeRename: () => Promise<Result<void, AppError>> = async () => ok(undefined),
): Promise<Result<boolean, AppError>> {
  const argv = ["lsblk", "-ndo", "PKNAME", statePartition];
  const parent = (await host.exec({ argv, timeoutMs: ONE_MINUTE_MS })).stdout.trim();
  if (!/^[\w!.-]+$/.test(parent)) return ok(false);
  const dump = await host.exec({ argv: ["sfdisk", "--json", `/dev/${parent}`], timeoutMs: ONE_MINUTE_MS });
  if (dump.exitCode !== 0) return ok(false);
  if (isComplete(dump)) {
    // Power may also have been lost between the rename and the write of the active flag.
    if (await hasActiveFlag(host, `/dev/${parent}`)) return ok(false);
    const restored = await writeActiveFlag(host, `/dev/${parent}`);
    return restored.ok ? ok(false) : restored;
  }
  // Finish the earlier work before the rename, or an unusable boot environment would never be repaired.
  const completed = await beforeRename();
  if (!completed.ok) return completed;
  const renamed = await runOrFail(host, withoutKernelReread(relabelArgv(`/dev/${parent}`)));
  const flagged = renamed.ok ? await writeActiveFlag(host, `/dev/${parent}`) : renamed;
  return flagged.ok ? ok(true) : flagged;
}
