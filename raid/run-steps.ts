import type { AppError } from "../lib/core/app-error.ts";
import { appError } from "../lib/core/app-error.ts";
import type { ExecResult, Host } from "../lib/core/ports.ts";
import type { Result } from "../lib/core/result.ts";
import { err, ok } from "../lib/core/result.ts";
import type { StepExecutorsByKind, StepContext, StepState } from "../lib/core/step.ts";
import { arrayDevicePath, mdadmAssembleArgv, mdadmCreateArgv } from "./argv.ts";
import type { RaidAssembleStep, RaidCreateStep, RaidStep } from "./model.ts";
import { parseMdadmDetailExport, parseMdstat } from "./parse.ts";
import type { RaidArrayStatus, DiskIdentitiesByKernelName, RunningArray, ExpectedArray } from "./report.ts";
import { isArrayWorking, buildArrayReports } from "./report.ts";
import type { ExaminedRaidMember } from "./start.ts";
import { parseParitySuperblock, planArrayStart, formatArrayStartHint } from "./start.ts";
import { checkFilesUpToDate, writeFiles } from "../lib/files/write.ts";
import { pathExists, waitForDevice } from "../lib/wait/device.ts";
import { removeArrayMapping } from "../lib/block/array-mapping.ts";
import { countArrayMembers } from "./mdadm.ts";

export const raidExecutors: StepExecutorsByKind<RaidStep> = {
  "raid:create": {
    argv: (step) => [mdadmCreateArgv(step)],
    check: (step, { host }) => checkRunning(host, step.uuid),
    run: (step, context) => create(step, context),
  },
  "raid:assemble": {
    argv: (step) => [
      mdadmAssembleArgv(
        step.name,
        step.uuid,
        step.members.map((member) => member.path),
      ),
    ],
    check: (step, { host }) => checkRunning(host, step.uuid),
    run: (step, context) => assemble(step, context),
  },
  "raid:config": {
    argv: () => [],
    check: (step, { host }) => checkFilesUpToDate(host, step.files),
    run: (step, { host }) => writeFiles(host, step.files),
  },
};

/** Reports every assembled array, plus the expected arrays that are not assembled. */
export async function readArrayReports(
  host: Host,
  wanted: readonly ExpectedArray[],
  identities?: DiskIdentitiesByKernelName,
): Promise<readonly RaidArrayStatus[]> {
  return buildArrayReports(wanted, await readRunningArrays(host), identities);
}

export async function readRunningArrays(host: Host): Promise<readonly RunningArray[]> {
  // The file does not exist if the md module is not loaded, in which case there are no arrays.
  const mdstat = await host.files.readText("/proc/mdstat");
  if (!mdstat.ok) return [];
  return Promise.all(
    parseMdstat(mdstat.value).map(async (array): Promise<RunningArray> => {
      const detail = await host.exec({ argv: ["mdadm", "--detail", "--export", `/dev/${array.device}`] });
      const state = await host.files.readText(`/sys/block/${array.device}/md/array_state`);
      const detached: string[] = [];
      const slots = new Map<string, { readonly state: string; readonly slot: string }>();
      for (const member of array.members) {
        const node = await host.files.stat(`/sys/class/block/${member.device}`);
        if (node.ok && node.value === null) detached.push(member.device);
        const directory = `/sys/block/${array.device}/md/dev-${member.device}`;
        const [flags, slot] = [
          await host.files.readText(`${directory}/state`),
          await host.files.readText(`${directory}/slot`),
        ];
        if (flags.ok && slot.ok) slots.set(member.device, { state: flags.value.trim(), slot: slot.value.trim() });
      }
      return {
        mdstat: array,
        detail: parseMdadmDetailExport(detail.exitCode === 0 ? detail.stdout : ""),
        detached,
        slots,
        ...(state.ok ? { arrayState: state.value.trim() } : {}),
      };
    }),
  );
}

/** The step is done once the array runs with this UUID and udev has created the symlink that everything else uses. */
async function checkRunning(host: Host, uuid: string): Promise<Result<StepState, AppError>> {
  const found = (await readRunningArrays(host)).find((each) => each.detail.uuid === uuid);
  if (found === undefined || !isArrayWorking(found)) return ok("todo");
  return ok((await pathExists(host, arrayDevicePath(uuid))) ? "done" : "todo");
}

async function create(step: RaidCreateStep, { host, report }: StepContext): Promise<Result<void, AppError>> {
  const paths = [...step.members, ...step.spares].map(({ path }) => path);
  const stopped = await stopInactive(host, step.uuid);
  if (!stopped.ok) return stopped;
  if ((await isRunning(host, step.uuid)) === false) {
    // If power was lost after mdadm wrote all the superblocks, the array already exists and only needs to be assembled.
    const superblocks = await countArrayMembers(host, step.uuid, paths);
    if (!superblocks.ok) return superblocks;
    const argv =
      superblocks.value === paths.length ? mdadmAssembleArgv(step.name, step.uuid, paths) : mdadmCreateArgv(step);
    const result = await host.exec({ argv, timeoutMs: 5 * 60_000 });
    if (result.exitCode !== 0)
      return err(await addStartHint(host, step, mdadmError(`failed to create array ${step.name}`, result)));
  }
  return waitForDevice(host, arrayDevicePath(step.uuid), report);
}

async function assemble(step: RaidAssembleStep, context: StepContext): Promise<Result<void, AppError>> {
  const paths = step.members.map((member) => member.path);
  const started = await assembleArray(step, paths, context);
  return started.ok ? started : err(await addStartHint(context.host, step, started.error));
}

export async function assembleArray(
  { name, uuid }: Pick<RaidAssembleStep, "name" | "uuid">,
  paths: readonly string[],
  { host, report }: Pick<StepContext, "host" | "report">,
): Promise<Result<void, AppError>> {
  const stopped = await stopInactive(host, uuid);
  if (!stopped.ok) return stopped;
  if ((await isRunning(host, uuid)) === false) {
    const result = await host.exec({ argv: mdadmAssembleArgv(name, uuid, paths), timeoutMs: 120_000 });
    if (result.exitCode !== 0) return err(mdadmError(`failed to start array ${name}`, result));
  }
  return waitForDevice(host, arrayDevicePath(uuid), report);
}

/** Adds a recovery hint to the error if md refused to start the array because it is dirty and degraded. */
async function addStartHint(host: Host, step: RaidAssembleStep | RaidCreateStep, error: AppError): Promise<AppError> {
  const disks = step.members.map(({ path }) => ({ device: path, label: path }));
  const plan = planArrayStart(await examineParityMembers(host, step.uuid, disks));
  return plan?.start === "at-risk" ? { ...error, hint: formatArrayStartHint(step.name, plan.start) } : error;
}

/** Examines the disks and returns those that have a valid superblock of this RAID 5 or 6 array. */
export async function examineParityMembers(
  host: Host,
  uuid: string,
  disks: readonly Pick<ExaminedRaidMember, "device" | "label">[],
): Promise<readonly ExaminedRaidMember[]> {
  const found = await Promise.all(
    disks.map(async (disk) => {
      const examined = await host.exec({ argv: ["mdadm", "--examine", disk.device] });
      const superblock = examined.exitCode === 0 ? parseParitySuperblock(examined.stdout) : undefined;
      return superblock?.uuid === uuid ? [{ ...superblock, ...disk }] : [];
    }),
  );
  return found.flat();
}

async function isRunning(host: Host, uuid: string): Promise<boolean> {
  return (await readRunningArrays(host)).some((each) => each.detail.uuid === uuid && isArrayWorking(each));
}

/**
 * Stops this array if it is inactive or broken. Such an array still holds its members, so they cannot be assembled or
 * reused.
 */
async function stopInactive(host: Host, uuid: string): Promise<Result<void, AppError>> {
  for (const running of await readRunningArrays(host)) {
    if (isArrayWorking(running)) continue;
    const { mdstat, detail } = running;
    // An inactive array does not always report its UUID, but its members do.
    const paths = detail.uuid === undefined ? mdstat.members.map(({ device }) => `/dev/${device}`) : [];
    const superblocks = await countArrayMembers(host, uuid, paths);
    if (!superblocks.ok) return superblocks;
    if (detail.uuid !== uuid && superblocks.value === 0) continue;
    const unmapped = await removeArrayMapping(host, `/dev/${mdstat.device}`);
    if (!unmapped.ok) return unmapped;
    const result = await host.exec({ argv: ["mdadm", "--stop", `/dev/${mdstat.device}`], timeoutMs: 60_000 });
    if (result.exitCode !== 0) return err(mdadmError(`failed to stop incomplete array ${mdstat.device}`, result));
  }
  return ok(undefined);
}

function mdadmError(message: string, result: ExecResult): AppError {
  const details = result.stderr.split("\n").filter((line) => line.trim() !== "");
  return appError("mdadm", message, { details: details.slice(-5) });
}
