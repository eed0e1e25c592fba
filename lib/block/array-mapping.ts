/**
 * The device-mapper device between an md array and its filesystem. Since Linux 6.12, md sends a journal commit without
 * waiting for the flush that must precede it. Device-mapper waits, so it restores the order (docs/adr/0301-storage.md).
 */
import { type AppError, fail } from "../core/app-error.ts";
import type { Host } from "../core/ports.ts";
import { ok, type Result } from "../core/result.ts";
import { listHolders } from "./holders.ts";

/** The initramfs and /usr/lib/corium/arrays use the same prefix. */
const MAPPING_PREFIX = "corium-md-";
const TIMEOUT_MS = 120_000;

export const MAP_MOUNTED_ARRAYS_ARGV = ["/usr/lib/corium/arrays", "map"] as const;

export const turnOffWriteCachesArgv = (name: string): readonly string[] => [
  "/usr/lib/corium/arrays",
  "write-through",
  name,
];

export const arrayMappingPath = (name: string): string => `/dev/mapper/${MAPPING_PREFIX}${name}`;

/** Maps each running array whose filesystem has a mount unit, as a boot does. */
export const mapMountedArrays = (host: Host): Promise<Result<void, AppError>> =>
  runTool(host, MAP_MOUNTED_ARRAYS_ARGV, "failed to prepare an array for mounting");

/** Maps the device under this name if it is an array, and returns the path to mount. */
export async function mapIfArray(host: Host, device: string, name: string): Promise<Result<string, AppError>> {
  const kernelName = await readKernelName(host, device);
  if (!kernelName.ok) return kernelName;
  if (kernelName.value?.startsWith("md") !== true) return ok(device);
  const sectors = await host.files.readText(`/sys/class/block/${kernelName.value}/size`);
  if (!sectors.ok) return sectors;
  // The target is `delay` with no delay, because newer kernels pass a commit through `linear` without waiting.
  const table = `0 ${sectors.value.trim()} delay /dev/${kernelName.value} 0 0`;
  const argv = ["dmsetup", "create", MAPPING_PREFIX + name, "--table", table];
  const created = await runTool(host, argv, `failed to prepare array ${device} for mounting`);
  return created.ok ? ok(arrayMappingPath(name)) : created;
}

/**
 * Removes an array's mapping, which keeps the array from being stopped, formatted or wiped. `device` is the array or
 * the mapping; any other device is left alone. The kernel refuses while the filesystem is mounted.
 */
export async function removeArrayMapping(host: Host, device: string): Promise<Result<void, AppError>> {
  const kernelName = await readKernelName(host, device);
  if (!kernelName.ok) return kernelName;
  if (kernelName.value === undefined) return ok(undefined);
  const candidates = kernelName.value.startsWith("md")
    ? await listHolders(host, kernelName.value)
    : ok([kernelName.value]);
  if (!candidates.ok) return candidates;
  for (const candidate of candidates.value.filter((each) => each.startsWith("dm-"))) {
    const name = await host.files.readText(`/sys/class/block/${candidate}/dm/name`);
    if (!name.ok) return name;
    if (name.value.startsWith(MAPPING_PREFIX))
      return runTool(host, ["dmsetup", "remove", "--retry", name.value.trim()], `failed to release array ${device}`);
  }
  return ok(undefined);
}

/** Returns undefined if the device does not exist. */
async function readKernelName(host: Host, device: string): Promise<Result<string | undefined, AppError>> {
  const path = await host.files.realpath(device);
  if (path.ok) return ok(path.value.slice("/dev/".length));
  return path.error.code === "ENOENT" ? ok(undefined) : path;
}

async function runTool(host: Host, argv: readonly string[], failure: string): Promise<Result<void, AppError>> {
  const { exitCode, stdout, stderr } = await host.exec({ argv, timeoutMs: TIMEOUT_MS });
  if (exitCode === 0) return ok(undefined);
  return fail("array-mapping", failure, {
    details: [...new Set(`${stderr}\n${stdout}`.split("\n"))].filter((line) => line !== "").slice(-5),
    hint: "a program may be using the array; reboot the machine and try again",
  });
}
