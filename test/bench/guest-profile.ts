/** Measures where a guest's CPU time goes. The counters are read outside the timed part of a benchmark. */
import type { GuestShell } from "../../sandbox/qemu/shell.ts";

export interface GuestCounters {
  /** The number of processes and threads that were started since the boot. */
  readonly tasks: number;
  readonly cpuSecondsByUnit: ReadonlyMap<string, number>;
}

export async function readGuestCounters(shell: GuestShell): Promise<GuestCounters> {
  const files = "/proc/stat init.scope/cpu.stat system.slice/cpu.stat system.slice/*.service/cpu.stat";
  const text = await shell.must(`cd /sys/fs/cgroup; grep -sE '^(processes|usage_usec) ' ${files} || true`);
  const units = [...text.matchAll(/([^/\n]+)\/cpu\.stat:usage_usec (\d+)/g)];
  return {
    tasks: Number(/processes (\d+)/.exec(text)?.[1]),
    cpuSecondsByUnit: new Map(units.map(([, unit = "", microseconds]) => [unit, Number(microseconds) / 1e6])),
  };
}

/** Lists the units that used at least a second. One that has exited, such as bootstrap, counts only in system.slice. */
export function formatGuestProfile(before: GuestCounters, after: GuestCounters): string {
  const units = [...after.cpuSecondsByUnit]
    .map(([unit, seconds]) => ({ unit, seconds: seconds - (before.cpuSecondsByUnit.get(unit) ?? 0) }))
    .filter(({ seconds }) => seconds >= 1)
    .toSorted((a, b) => b.seconds - a.seconds)
    .map(({ unit, seconds }) => `${unit} ${seconds.toFixed(1)}`);
  return `${after.tasks - before.tasks} processes and threads; CPU seconds: ${units.join(", ")}`;
}
