/** Finds the filesystems of the node's document for the rescue menu, and runs the repair tool of a filesystem. */
import { describeExecFailure } from "../../disks/probe.ts";
import { readMountedFilesystems } from "../../disks/read-inventory.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { DiskInventory } from "../../lib/core/disk.ts";
import type { ExecResult, Host } from "../../lib/core/ports.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { readInstalledMountUnits } from "../../provision/storage/run-steps.ts";
import { type DocumentFilesystem, findDuplicateUuidProblem } from "./rescue-filesystems.ts";

/** This timeout only ends a tool that hangs. Checking a large array that is full of small files takes hours. */
export const REPAIR_TIMEOUT_MS = 24 * 3_600_000;
const OUTPUT_LINES = 8;

export const REPAIR_PROGRAMS = ["e2fsck", "xfs_repair"];
/** systemd runs e2fsck under this name before it mounts a filesystem. */
export const BOOT_CHECK_PROGRAM = "fsck.ext4";

const NOT_FOUND =
  "not found; its disk is missing, its array is stopped, its volume is locked or its superblock is damaged";

/** The exit codes of `xfs_repair -e` (xfs_repair(8)). */
const XFS_DIRTY_LOG = 2;
const XFS_REPAIRED = 4;

type RepairResult = Promise<Result<readonly string[], AppError>>;

/** Reads the mount units instead of the document, so that it also works if the database is lost. */
export async function readDocumentFilesystems(
  host: Host,
  inventory: DiskInventory,
): Promise<readonly DocumentFilesystem[]> {
  const units = await readInstalledMountUnits(host);
  // The rest of the menu must still work, and a filesystem that is not listed cannot be repaired by mistake.
  if (!units.ok || units.value.length === 0) return [];
  const mounted = await readMountedFilesystems(host);
  return Promise.all(
    units.value.map(async ({ unit, point, uuid, filesystem }) => {
      const link = `/dev/disk/by-uuid/${uuid}`;
      const device = await host.files.realpath(link);
      const isMounted = !mounted.ok || mounted.value.some((each) => each.uuid === uuid || each.point === point);
      const problem = device.ok ? findDuplicateUuidProblem(inventory, uuid) : NOT_FOUND;
      const found = { what: "storage", unit, mountPoint: point, type: filesystem, isMounted } as const;
      return { ...found, device: device.ok ? device.value : link, ...(problem !== undefined && { problem }) };
    }),
  );
}

/**
 * Fails if one of these programs is running. The rescue menu on another terminal may have started it.
 */
export async function requireNoRunningCheck(host: Host, programs: readonly string[]): Promise<Result<void, AppError>> {
  const listed = await host.files.list("/proc");
  if (!listed.ok) return listed;
  for (const pid of listed.value.filter((name) => /^\d+$/.test(name))) {
    const name = await host.files.readText(`/proc/${pid}/comm`);
    if (name.ok && programs.includes(name.value.trim()))
      return fail("busy", `${name.value.trim()} is still checking a filesystem; try again when it has finished`);
  }
  return ok(undefined);
}

/** Runs e2fsck and returns the last lines of its output. */
export async function repairExt4(host: Host, device: string): RepairResult {
  const result = await host.exec({ argv: ["e2fsck", "-f", "-y", device], timeoutMs: REPAIR_TIMEOUT_MS });
  // Exit codes 1 and 2 mean that errors were found and corrected (e2fsck(8)).
  return toRepairResult(result, device, result.stdout, result.exitCode !== null && result.exitCode < 4);
}

/**
 * Runs xfs_repair and returns the last lines of its output. If the XFS log is dirty, `mountOnce` is called, because only
 * the kernel can replay it. `xfs_repair -L` is never used, because it discards changes that were already synced.
 */
export async function repairXfs(
  host: Host,
  device: string,
  mountOnce: () => Promise<Result<unknown, AppError>>,
): RepairResult {
  const run = () => host.exec({ argv: ["xfs_repair", "-e", device], timeoutMs: REPAIR_TIMEOUT_MS });
  let result = await run();
  if (result.exitCode === XFS_DIRTY_LOG) {
    // A mount that fails because of the damage may still have replayed the log.
    const mounted = await mountOnce();
    result = await run();
    if (result.exitCode === XFS_DIRTY_LOG) {
      return fail("check", `failed to replay the XFS log of ${device}`, {
        ...(!mounted.ok && { cause: mounted.error }),
        hint: "boot another Linux and run `xfs_repair -L`, which discards the log and with it the latest changes",
      });
    }
  }
  return toRepairResult(result, device, result.stderr, result.exitCode === 0 || result.exitCode === XFS_REPAIRED);
}

function toRepairResult(result: ExecResult, device: string, output: string, isSuccess: boolean): Awaited<RepairResult> {
  const lines = output
    .split("\n")
    .map((line) => line.trim())
    .filter((line) => line !== "")
    .slice(-OUTPUT_LINES);
  if (isSuccess) return ok([...lines, result.exitCode === 0 ? "clean" : "repaired"]);
  return fail("check", `${result.argv[0]} failed to repair ${device}: ${describeExecFailure(result)}`, {
    details: lines,
  });
}
