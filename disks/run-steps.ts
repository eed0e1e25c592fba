/** Executes the steps defined in disks/model.ts. A step destroys only what it names. */
import type { AppError } from "../lib/core/app-error.ts";
import { fail } from "../lib/core/app-error.ts";
import type { Host } from "../lib/core/ports.ts";
import type { Result } from "../lib/core/result.ts";
import { ok } from "../lib/core/result.ts";
import type { StepExecutorsByKind, StepContext, StepState } from "../lib/core/step.ts";
import { buildMkfsCommands, setFilesystemLabelArgv, mkfsArgv, syncDeviceArgv, wipefsArgv } from "./argv.ts";
import { describeDiskIdentity } from "./describe.ts";
import { listMountedFilesystems, readBlockDeviceTree } from "./read-inventory.ts";
import { listDiskAndPartitions, indexDevicesByKernelName, getDiskIdentity } from "./inventory.ts";
import { isSameDisk } from "../lib/core/disk.ts";
import { parseKeyValueLines } from "./parse.ts";
import { describeExecFailure, probeDiskSignatures } from "./probe.ts";
import { unmountExecutor } from "./unmount.ts";
import type {
  LsblkDevice,
  DiskFilesystemStep,
  DiskMountStep,
  DiskStep,
  DiskWipeStep,
  StepTargetDevice,
} from "./model.ts";
import { needsSystemdReload } from "../lib/files/reload.ts";
import { checkFilesUpToDate, writeOutdatedFiles } from "../lib/files/write.ts";
import { pathExists, waitForDevice } from "../lib/wait/device.ts";
import { pollUntil } from "../lib/wait/poll.ts";
import { isDeviceBusyFailure } from "./tool.ts";
import { MAP_MOUNTED_ARRAYS_ARGV, mapMountedArrays } from "../lib/block/array-mapping.ts";
import { listHolders } from "../lib/block/holders.ts";

const mkfsTimeoutMs = 60 * 60_000;

export const diskStepExecutors: StepExecutorsByKind<DiskStep> = {
  "disk:wipe": {
    argv: (step) => [wipefsArgv(step.device.path)],
    check: (step, context) => checkBlank(step, context),
    run: (step, context) => wipe(step, context),
  },
  "disk:filesystem": {
    argv: (step) => buildMkfsCommands(step),
    check: (step, context) => checkFilesystem(step, context),
    run: (step, context) => createFilesystem(step, context),
  },
  "disk:mount": {
    argv: (step) => [
      ...(step.isPointImmutable ? [["chattr", "+i", step.point]] : []),
      ...(step.isOnArray === true ? [MAP_MOUNTED_ARRAYS_ARGV] : []),
      ["systemctl", "start", step.unit],
      ["ln", "-s", unitPath(step), step.wantsLink],
    ],
    check: (step, context) => checkMount(step, context),
    run: (step, context) => mount(step, context),
  },
  "disk:unmount": unmountExecutor,
};

/**
 * Verifies that each path still leads to the disk that was planned for. Kernel names change when disks are added or
 * removed.
 */
export async function verifyDeviceIdentities(
  host: Host,
  devices: readonly StepTargetDevice[],
): Promise<Result<void, AppError>> {
  const wanted = devices.filter((device) => device.identity !== undefined);
  if (wanted.length === 0) return ok(undefined);
  const tree = await readBlockDeviceTree(host);
  if (!tree.ok) return tree;
  const nodes = new Map([...indexDevicesByKernelName(tree.value).values()].map((node) => [node.path, node]));
  for (const { path, identity } of wanted) {
    const node = nodes.get(path);
    if (node === undefined || identity === undefined)
      return fail("disk-gone", `disk ${path} is no longer present`, { hint: "reconnect the disk and try again" });
    // A multipath mapping has no serial number, so use the device below it.
    const below = tree.value.find((top) => top.children.some((child) => child.path === path && child.type === "mpath"));
    const real = below ?? node;
    const udevInfo = await host.exec({ argv: ["udevadm", "info", "--query=property", `--name=${real.path}`] });
    const udev = new Map(udevInfo.exitCode === 0 ? [[real.path, parseKeyValueLines(udevInfo.stdout)]] : []);
    const found = getDiskIdentity(real, { udev });
    if (!isSameDisk(found, identity))
      return fail("disk-changed", `${path} now refers to a different disk: ${describeDiskIdentity(found)}`, {
        details: [`expected: ${describeDiskIdentity(identity)}`],
        hint: "this step wrote nothing; try again to rescan the disks",
      });
  }
  return ok(undefined);
}

async function readBlockNode(host: Host, path: string): Promise<Result<LsblkDevice, AppError>> {
  const tree = await readBlockDeviceTree(host);
  if (!tree.ok) return tree;
  const node = [...indexDevicesByKernelName(tree.value).values()].find((each) => each.path === path);
  return node === undefined ? fail("disk-gone", `disk ${path} is no longer present`) : ok(node);
}

/** A disk is blank if it has no partitions and no holders, and neither wipefs nor blkid finds a signature. */
async function checkBlank(step: DiskWipeStep, { host }: StepContext): Promise<Result<StepState, AppError>> {
  const node = await readBlockNode(host, step.device.path);
  if (!node.ok) return node;
  const holders = await listHolders(host, node.value.kernelName);
  if (!holders.ok) return holders;
  if (listDiskAndPartitions(node.value).length > 1 || holders.value.length > 0) return ok("todo");
  const found = await probeDiskSignatures(host, step.device.path);
  if (!found.ok) return found;
  return ok(found.value.length === 0 ? "done" : "todo");
}

async function wipe(step: DiskWipeStep, { host, report }: StepContext): Promise<Result<void, AppError>> {
  const { path } = step.device;
  const confirmed = await verifyDeviceIdentities(host, [step.device]);
  if (!confirmed.ok) return confirmed;
  const node = await readBlockNode(host, path);
  if (!node.ok) return node;
  const content = listDiskAndPartitions(node.value);
  for (const each of content) {
    const freed = await stopHolders(host, each.kernelName, report);
    if (!freed.ok) return freed;
  }
  // Wipe the partitions first. Once the table is gone their signatures cannot be reached, but they would reappear under
  // a similar table.
  for (const each of content.toReversed()) {
    const blank = await wipeNode(host, each.path, report);
    if (!blank.ok) return blank;
  }
  await runTool(host, syncDeviceArgv(path));
  await host.exec({ argv: ["udevadm", "settle", "--timeout=30"], timeoutMs: 40_000 });
  return ok(undefined);
}

async function wipeNode(host: Host, path: string, report: StepContext["report"]): Promise<Result<void, AppError>> {
  const found = await probeDiskSignatures(host, path);
  if (!found.ok) return found;
  // wipefs only erases the magic bytes, whereas mdadm clears the whole superblock. The result is ignored because mdadm
  // fails on formats it cannot clear (DDF).
  if (found.value.some((each) => each.type.endsWith("_raid_member")))
    await host.exec({ argv: ["mdadm", "--zero-superblock", path] });
  const wipe = () => host.exec({ argv: wipefsArgv(path), timeoutMs: 120_000 });
  // Retry, because a background probe releases the disk within moments. A real user does not.
  const retry = { maxAttempts: 15, intervalMs: 1_000, onWait: () => report(`waiting for ${path} to be released`) };
  const wiped = await pollUntil(host.clock, retry, wipe, (result) => !isDeviceBusyFailure(result));
  if (wiped.exitCode === 0) return ok(undefined);
  return fail("wipe-failed", `wipefs on ${path} failed: ${describeExecFailure(wiped)}`, {
    hint: isDeviceBusyFailure(wiped)
      ? "the device is still in use, so wipefs did not erase it"
      : "see the error from wipefs",
  });
}

/** Stops the arrays and mappings on a device from the top down. It never stops one that is mounted or used as swap. */
async function stopHolders(
  host: Host,
  kernelName: string,
  report: StepContext["report"],
): Promise<Result<void, AppError>> {
  const holders = await listHolders(host, kernelName);
  if (!holders.ok) return holders;
  for (const holder of holders.value) {
    const tree = await readBlockDeviceTree(host);
    if (!tree.ok) return tree;
    const node = indexDevicesByKernelName(tree.value).get(holder);
    const busy = node === undefined ? undefined : findMountPoint(node);
    if (busy !== undefined)
      return fail("disk-busy", `/dev/${kernelName} is in use: ${holder} is mounted at ${busy}`, {
        hint: "unmount it first",
      });
    for (const name of [holder, ...(node?.children ?? []).map((child) => child.kernelName)]) {
      const above = await stopHolders(host, name, report);
      if (!above.ok) return above;
    }
    const stopped = await stopHolder(host, holder, report);
    if (!stopped.ok) return stopped;
  }
  return ok(undefined);
}

function findMountPoint(node: LsblkDevice): string | undefined {
  return node.mountPoints[0] ?? node.children.map(findMountPoint).find((point) => point !== undefined);
}

async function stopHolder(host: Host, holder: string, report: StepContext["report"]): Promise<Result<void, AppError>> {
  // A holder that spans two members is already gone when the second member is processed.
  if (!(await pathExists(host, `/sys/class/block/${holder}`))) return ok(undefined);
  if (holder.startsWith("md")) {
    report(`stopping array ${holder}`);
    return runTool(host, ["mdadm", "--stop", `/dev/${holder}`]);
  }
  if (holder.startsWith("dm-")) {
    const name = await host.files.readText(`/sys/class/block/${holder}/dm/name`);
    if (!name.ok) return name;
    report(`removing mapping ${name.value.trim()}`);
    // Use dmsetup directly, because the LVM tools would need the complete volume group.
    return runTool(host, ["dmsetup", "remove", "--retry", name.value.trim()]);
  }
  return fail("held", `the disk is held by ${holder}, which Corium cannot stop`, { hint: "stop it manually" });
}

async function runTool(host: Host, argv: readonly string[], timeoutMs = 120_000): Promise<Result<void, AppError>> {
  const result = await host.exec({ argv, timeoutMs });
  if (result.exitCode === 0) return ok(undefined);
  return fail("tool-failed", `${argv[0]} on ${argv.at(-1)} failed: ${describeExecFailure(result)}`);
}

/**
 * The step is done only if the filesystem has both the planned UUID and the label. The label is set last, so without it
 * mkfs may not have finished.
 */
async function checkFilesystem(step: DiskFilesystemStep, { host }: StepContext): Promise<Result<StepState, AppError>> {
  if (!(await pathExists(host, step.device.path))) return ok("todo");
  const found = await probeDiskSignatures(host, step.device.path);
  if (!found.ok) return found;
  const isDone =
    found.value.length === 1 &&
    found.value[0]?.type === step.filesystem &&
    found.value[0].uuid === step.uuid &&
    found.value[0].label === step.label;
  return ok(isDone ? "done" : "todo");
}

async function createFilesystem(
  step: DiskFilesystemStep,
  { host, report }: StepContext,
): Promise<Result<void, AppError>> {
  const { path } = step.device;
  const appeared = await waitForDevice(host, path, report);
  if (!appeared.ok) return appeared;
  const confirmed = await verifyDeviceIdentities(host, [step.device]);
  if (!confirmed.ok) return confirmed;
  for (const argv of [mkfsArgv(step), syncDeviceArgv(path), setFilesystemLabelArgv(step), syncDeviceArgv(path)]) {
    const done = await runTool(host, argv, mkfsTimeoutMs);
    if (!done.ok) return done;
  }
  return ok(undefined);
}

async function checkMount(step: DiskMountStep, { host }: StepContext): Promise<Result<StepState, AppError>> {
  const written = await checkFilesUpToDate(host, step.files);
  if (!written.ok || written.value === "todo") return written;
  const link = await host.files.stat(step.wantsLink, { noFollow: true });
  if (!link.ok) return link;
  if (link.value === null) return ok("todo");
  return ok((await identifyMount(host, step)) === "ours" ? "done" : "todo");
}

async function identifyMount(host: Host, step: DiskMountStep): Promise<"ours" | "other" | "nothing"> {
  const found = (await listMountedFilesystems(host)).find((each) => each.point === step.point);
  if (found === undefined) return "nothing";
  if (found.uuid === step.uuid) return "ours";
  // findmnt gets UUIDs from udev and may have none, so fall back to the by-uuid link.
  const real = await host.files.realpath(`/dev/disk/by-uuid/${step.uuid}`);
  return real.ok && real.value === found.source ? "ours" : "other";
}

async function mount(step: DiskMountStep, { host, report }: StepContext): Promise<Result<void, AppError>> {
  const mounted = await identifyMount(host, step);
  if (mounted === "other")
    return fail("point-taken", `a different filesystem is already mounted at ${step.point}`, {
      hint: "unmount that filesystem first",
    });
  const needsReload = await needsSystemdReload(host, step.files);
  const written = await writeOutdatedFiles(host, step.files);
  if (!written.ok) return written;
  if (mounted === "nothing") {
    const ready = await prepareMountPoint(step, host, report);
    if (!ready.ok) return ready;
  }
  await host.exec({ argv: ["udevadm", "settle", "--timeout=30"], timeoutMs: 40_000 });
  const mapped = step.isOnArray === true ? await mapMountedArrays(host) : ok(undefined);
  if (!mapped.ok) return mapped;
  const reloaded = needsReload ? await host.systemd.daemonReload() : ok(undefined);
  if (!reloaded.ok) return reloaded;
  report(`waiting for ${step.point} to be mounted`);
  const started = await host.systemd.start(step.unit);
  if (!started.ok) {
    const tail = await host.systemd.journalTail(step.unit, 5);
    return fail("mount-failed", `failed to start ${step.unit}`, {
      cause: started.error,
      details: tail.ok ? tail.value : [],
    });
  }
  // Create the symlink directly instead of with systemctl. systemctl links before the link is persisted, so a crash in
  // between would leave a link that looks done here but is gone at the next boot.
  return host.files.symlink(unitPath(step), step.wantsLink);
}

const unitPath = (step: DiskMountStep): string =>
  step.files.find(({ path }) => path.endsWith(`/${step.unit}`))?.path ?? "";

/**
 * Prepares the mount point. It must be empty so that the mount hides nothing. If k0s does not wait for the mount, the
 * directory is made immutable so that nothing is written beneath it.
 */
async function prepareMountPoint(
  step: DiskMountStep,
  host: Host,
  report: StepContext["report"],
): Promise<Result<void, AppError>> {
  const listed = await host.files.list(step.point);
  if (!listed.ok) {
    if (listed.error.code !== "ENOENT") return listed;
    const created = await host.files.mkdir(step.point, { mode: 0o755 });
    if (!created.ok) return created;
  } else if (listed.value.length > 0) {
    return fail("point-not-empty", `mount point ${step.point} is not empty; mounting there would hide its files`, {
      details: listed.value.slice(0, 5).map((name) => `${step.point}/${name}`),
      hint: "move the files elsewhere, or choose another mount point",
    });
  }
  if (!step.isPointImmutable) return ok(undefined);
  const result = await host.exec({ argv: ["chattr", "+i", step.point] });
  // Not every filesystem supports the immutable flag, and the mount works without it.
  if (result.exitCode !== 0)
    report(`failed to make mount point ${step.point} immutable: ${describeExecFailure(result)}`);
  return ok(undefined);
}
