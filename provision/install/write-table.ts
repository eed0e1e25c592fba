/** Writes the partition table, and later renames the state partition to mark the installation as complete. */
import type { AppError } from "../../lib/core/app-error.ts";
import type { ExecResult, Host } from "../../lib/core/ports.ts";
import type { Result } from "../../lib/core/result.ts";
import type { StepContext, StepExecutor, StepState } from "../../lib/core/step.ts";
import { minuteMs, tool } from "../../disks/tool.ts";
import type { BootStep, PartitionStep } from "./model.ts";
import { confirmDevices } from "../../disks/run-steps.ts";
import { BOOT_ENV_PATH, decodeBootEnv, newBootEnv } from "../../boot/bootenv.ts";
import { writeEnv } from "../../boot/esp.ts";
import { ok } from "../../lib/core/result.ts";
import { ddStdinArgv, partitionPath, settle, whenMounted } from "./block-tools.ts";
import { installingMark } from "./mark.ts";
import { installingScript, isTable, STATE_NAME, STATE_NUMBER, stateName } from "./table.ts";

const sfdiskArgv = (path: string): readonly string[] => [
  "sfdisk",
  "--wipe",
  "always",
  "--wipe-partitions",
  "always",
  "--lock",
  path,
];

export const partitionExecutor: StepExecutor<PartitionStep> = {
  argv: ({ device }) => [sfdiskArgv(device.path)],
  check: checkTable,
  run: writeTable,
};

export const bootExecutor: StepExecutor<BootStep> = {
  argv: ({ disks }) => disks.map(({ device }) => relabelArgv(device.path)),
  check: checkBootable,
  run: makeBootable,
};

async function checkTable(
  { device, layout }: PartitionStep,
  { host }: StepContext,
): Promise<Result<StepState, AppError>> {
  const dump = await host.exec({ argv: ["sfdisk", "--json", device.path], timeoutMs: minuteMs });
  return ok(dump.exitCode === 0 && isTable(dump.stdout, layout) ? "done" : "todo");
}

async function writeTable(step: PartitionStep, { host }: StepContext): Promise<Result<void, AppError>> {
  const { device, layout } = step;
  const confirmed = await confirmDevices(host, [device]);
  if (!confirmed.ok) return confirmed;
  const marked = await tool(host, ddStdinArgv(device.path), {
    stdin: installingMark(layout.diskGuid.replaceAll("-", "")),
  });
  if (!marked.ok) return marked;
  const partitioned = await tool(host, sfdiskArgv(device.path), { stdin: installingScript(layout) });
  if (!partitioned.ok) return partitioned;
  return settle(host, device.path);
}

// --- the final step: making the disk bootable ---

const relabelArgv = (path: string): readonly string[] => [
  "sfdisk",
  "--part-label",
  path,
  String(STATE_NUMBER),
  STATE_NAME,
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

async function checkBootable(step: BootStep, { host }: StepContext): Promise<Result<StepState, AppError>> {
  for (const { device, espPartUuid } of step.disks) {
    const dump = await host.exec({ argv: ["sfdisk", "--json", device.path], timeoutMs: minuteMs });
    if (dump.exitCode !== 0 || !isComplete(dump)) return ok("todo");
    const state = await whenMounted(host, partitionPath(espPartUuid), "vfat", async (mountPoint) => {
      // The file may exist but be empty, because FAT makes a file's name durable before its size.
      const bytes = await host.files.read(`${mountPoint}/${BOOT_ENV_PATH}`);
      const env = bytes.ok ? decodeBootEnv(bytes.value) : bytes;
      return env.ok && env.value.id === step.installation;
    });
    if (!state.ok || state.value === "todo") return state;
  }
  return ok("done");
}

/**
 * Requires the final name in both copies of the GPT, because a power loss during the rename leaves the old primary
 * table beside the new backup.
 */
const isComplete = (dump: ExecResult): boolean =>
  stateName(dump.stdout) === STATE_NAME && !/GPT table is corrupt/.test(dump.stderr);

/**
 * Writes the boot environment, from which point the boot media's GRUB prefers this disk, and then renames the state
 * partition to mark the installation complete. In a mirror, neither disk is marked complete until both can boot.
 */
async function makeBootable(step: BootStep, { host }: StepContext): Promise<Result<void, AppError>> {
  for (const { espPartUuid } of step.disks) {
    const written = await writeEnv(host, partitionPath(espPartUuid), newBootEnv(step.installation));
    if (!written.ok) return written;
  }
  for (const { device } of step.disks) {
    const confirmed = await confirmDevices(host, [device]);
    if (!confirmed.ok) return confirmed;
    const renamed = await tool(
      host,
      step.disks.length === 1 ? relabelArgv(device.path) : withoutKernelReread(relabelArgv(device.path)),
    );
    if (!renamed.ok) return renamed;
    const settled = await settle(host, device.path);
    if (!settled.ok) return settled;
  }
  return ok(undefined);
}

/**
 * Renames the state partition of a disk that booted although power was lost between writing its boot environment and
 * the rename. No installer then mistakes it for a partial installation. The kernel keeps its own copy of the table
 * meanwhile. Returns true if it renamed the partition.
 */
export async function finishTable(
  host: Host,
  statePartition: string,
  beforeRename: () => Promise<Result<void, AppError>> = async () => ok(undefined),
): Promise<Result<boolean, AppError>> {
  const argv = ["lsblk", "-ndo", "PKNAME", statePartition];
  const parent = (await host.exec({ argv, timeoutMs: minuteMs })).stdout.trim();
  if (!/^[\w!.-]+$/.test(parent)) return ok(false);
  const dump = await host.exec({ argv: ["sfdisk", "--json", `/dev/${parent}`], timeoutMs: minuteMs });
  if (dump.exitCode !== 0 || isComplete(dump)) return ok(false);
  // Finish the earlier work before the rename, or an unusable boot environment would never be repaired.
  const completed = await beforeRename();
  if (!completed.ok) return completed;
  const renamed = await tool(host, withoutKernelReread(relabelArgv(`/dev/${parent}`)));
  return renamed.ok ? ok(true) : renamed;
}
