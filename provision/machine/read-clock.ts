/** Reads what is known about the system clock: its lower bound, and whether anyone has verified it during this boot. */
import type { Host } from "../../lib/core/ports.ts";

/** This file exists once an operator or an enrolling client has set or confirmed the clock during this boot. */
export const CLOCK_SET_MARKER_PATH = "/run/corium/clock-set";

/**
 * Returns the image's build time, a lower bound for the clock. systemd stores it as a file's mtime
 * (systemd-timesyncd(8), "clock-epoch").
 */
export async function readImageBuildTimeMs(host: Host): Promise<number> {
  for (const path of ["/usr/lib/clock-epoch", "/usr/lib/os-release"]) {
    const stat = await host.files.stat(path);
    if (stat.ok && stat.value !== null) return stat.value.mtimeMs;
  }
  return 0;
}

export async function isClockSynced(host: Host): Promise<boolean> {
  if (await exists(host, "/run/systemd/timesync/synchronized")) return true;
  const result = await host.exec({
    argv: ["timedatectl", "show", "-p", "NTPSynchronized", "--value"],
    timeoutMs: 10_000,
  });
  return result.stdout.trim() === "yes";
}

/** Returns true if an NTP server or an operator has set the clock during this boot. */
export const isClockVerified = async (host: Host): Promise<boolean> =>
  (await exists(host, CLOCK_SET_MARKER_PATH)) || isClockSynced(host);

async function exists(host: Host, path: string): Promise<boolean> {
  const stat = await host.files.stat(path);
  return stat.ok && stat.value !== null;
}
