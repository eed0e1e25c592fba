/** Reads resource usage, like `top`, from /proc and /sys. It starts no programs and reads only on request. */
import type { UsageAnswer } from "../../api/usage.ts";
import type { NodePaths } from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import { readTrimmedFile } from "../node/machine.ts";
import {
  type CpuDiskCounters,
  parseCpuDiskCounters,
  parseLoadAverage,
  parseMemoryUse,
  computeUtilization,
} from "./usage-figures.ts";

/** The kernel counts in hundredths of a second, so a shorter interval is too imprecise. */
const MIN_SAMPLE_INTERVAL_MS = 1_000;
const HWMON_DIRECTORY = "/sys/class/hwmon";
/** These sensors are skipped, because reading them sends a command to a disk and may keep it awake. */
const DISK_SENSORS = new Set(["drivetemp", "nvme"]);

export function createResourceUsageReader(
  host: Host,
  paths: Pick<NodePaths, "stateDir">,
): () => Promise<UsageAnswer | undefined> {
  let older: CpuDiskCounters | undefined;
  let newer: CpuDiskCounters | undefined;
  return async () => {
    const [[stat, diskstats, loadavg, meminfo], filesystems, temperatures] = await Promise.all([
      Promise.all(["stat", "diskstats", "loadavg", "meminfo"].map((name) => readProc(host, name))),
      readFilesystems(host, ["/var", paths.stateDir]),
      readTemperatures(host),
    ]);
    const now = parseCpuDiskCounters(stat ?? "", diskstats ?? "", host.clock.monotonicMs());
    if (newer === undefined || now.atMs - newer.atMs >= MIN_SAMPLE_INTERVAL_MS) [older, newer] = [newer, now];
    const { processor, disks, overSeconds } = computeUtilization(older, now);
    const load = parseLoadAverage(loadavg ?? "");
    const memory = parseMemoryUse(meminfo ?? "");
    const usage = {
      ...((processor !== undefined || disks.length > 0) && { overSeconds }),
      ...(processor && { processor: { ...processor, ...(load && { load }) } }),
      ...(memory && { memory }),
      ...(filesystems.length > 0 && { filesystems }),
      ...(disks.length > 0 && { disks }),
      ...(temperatures.length > 0 && { temperatures }),
    };
    return Object.keys(usage).length === 0 ? undefined : usage;
  };
}

/** Reads the file without a size limit, because these files grow with the number of CPUs, disks and pods. */
async function readProc(host: Host, name: string): Promise<string | undefined> {
  const text = await host.files.readText(`/proc/${name}`);
  return text.ok ? text.value : undefined;
}

/** Returns the size and free space of the given paths that are mount points. */
async function readFilesystems(
  host: Host,
  mountPoints: readonly string[],
): Promise<NonNullable<UsageAnswer["filesystems"]>> {
  const mounts = await readProc(host, "self/mounts");
  const mounted = mountPoints.filter((path) => mounts?.includes(` ${path} `));
  const found = await Promise.all(
    mounted.map(async (path) => {
      const [size, free] = await Promise.all([host.large.sizeBytes(path), host.large.freeBytes(path)]);
      return size.ok && free.ok ? [{ path, sizeBytes: size.value, availableBytes: free.value }] : [];
    }),
  );
  return found.flat();
}

type Temperature = NonNullable<UsageAnswer["temperatures"]>[number];

async function readTemperatures(host: Host): Promise<readonly Temperature[]> {
  const chips = await host.files.list(HWMON_DIRECTORY);
  const read = await Promise.all(
    (chips.ok ? chips.value : []).map((chip) => readChip(host, `${HWMON_DIRECTORY}/${chip}`)),
  );
  const found = read.filter((each) => each !== undefined);
  // Each CPU socket has a chip with the same name, so duplicates are numbered.
  return found.map((each, at) => {
    const earlier = found.slice(0, at).filter(({ sensor }) => sensor === each.sensor).length;
    return earlier === 0 ? each : { ...each, sensor: `${each.sensor} ${earlier + 1}` };
  });
}

async function readChip(host: Host, directory: string): Promise<Temperature | undefined> {
  const sensor = await readTrimmedFile(host, `${directory}/name`);
  if (sensor === undefined || DISK_SENSORS.has(sensor)) return undefined;
  const celsiusIn = async (name: string): Promise<number | undefined> => {
    const celsius =
      Math.round(Number.parseInt((await readTrimmedFile(host, `${directory}/${name}`)) ?? "", 10) / 100) / 10;
    // An unconnected sensor input reads 0, 127 or -128.
    return celsius !== 0 && celsius > -60 && celsius < 127 ? celsius : undefined;
  };
  const names = await host.files.list(directory);
  const inputs = (names.ok ? names.value : []).filter((name) => /^temp\d+_input$/.test(name));
  const readings = await Promise.all(inputs.map(async (name) => ({ name, celsius: await celsiusIn(name) })));
  const [warmest] = readings.toSorted((a, b) => (b.celsius ?? -273) - (a.celsius ?? -273));
  if (warmest?.celsius === undefined) return undefined;
  const criticalCelsius = await celsiusIn(warmest.name.replace("_input", "_crit"));
  return { sensor, celsius: warmest.celsius, ...(criticalCelsius !== undefined && { criticalCelsius }) };
}
