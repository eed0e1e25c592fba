/** Starts, stops and monitors array checks. It reads only sysfs, because `mdadm --detail` would wake the disks. */
import type { AppError } from "../../lib/core/app-error.ts";
import { fail } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { Result } from "../../lib/core/result.ts";
import { toMdadmUuid } from "../argv.ts";
import type { ArraySyncState } from "./progress.ts";
import { writeKernelValue } from "../../lib/files/write.ts";

/** `read-auto` counts as writable, because a check switches the array to read-write by itself. */
const WRITABLE_STATES = new Set(["clean", "active", "active-idle", "write-pending", "read-auto"]);

export async function readArraySyncStates(host: Host): Promise<readonly ArraySyncState[]> {
  const names = await host.files.list("/sys/block");
  const devices = (names.ok ? names.value : []).filter((name) => name.startsWith("md"));
  return (await Promise.all(devices.map((device) => readSyncState(host, device)))).flatMap((facts) => facts ?? []);
}

async function readSyncState(host: Host, device: string): Promise<ArraySyncState | undefined> {
  const directory = `/sys/block/${device}/md`;
  const read = async (name: string): Promise<string> => {
    const text = await host.files.readText(`${directory}/${name}`);
    return text.ok ? text.value.trim() : "";
  };
  // Read the action first, because once it is `idle` the counters are final. RAID 0 and inactive arrays do not have
  // this file.
  const action = await read("sync_action");
  const entries = await host.files.list(directory);
  if (action === "" || !entries.ok) return undefined;
  const members = entries.value.filter((name) => name.startsWith("dev-"));
  let [corrected, unreadable] = [0, 0];
  for (const member of members) {
    corrected += Number(await read(`${member}/errors`));
    for (const [, length] of (await read(`${member}/bad_blocks`)).matchAll(/^\d+ (\d+)$/gm))
      unreadable += Number(length);
  }
  const completed = /^\d+/.exec(await read("sync_completed"))?.[0];
  return {
    device,
    uuid: toMdadmUuid(await read("uuid")),
    level: await read("level"),
    action,
    lastAction: await read("last_sync_action"),
    isWhole:
      (await read("degraded")) === "0" &&
      (await read("resync_start")) === "none" &&
      WRITABLE_STATES.has(await read("array_state")),
    members,
    ...(completed === undefined ? {} : { completed: Number(completed) }),
    stoppedAt: Number(await read("sync_min")),
    mismatches: Number(await read("mismatch_cnt")),
    corrected,
    unreadable,
  };
}

/**
 * Starts a `check` at the given sector. It never uses `repair`, because md cannot know which copy is correct and might
 * overwrite the good one.
 */
export async function startRaidScrub(host: Host, device: string, position: number): Promise<Result<void, AppError>> {
  const placed = await writeMdAttribute(host, device, "sync_min", String(position));
  return placed.ok ? writeMdAttribute(host, device, "sync_action", "check") : placed;
}

export const stopRaidScrub = (host: Host, device: string): Promise<Result<void, AppError>> =>
  writeMdAttribute(host, device, "sync_action", "idle");

async function writeMdAttribute(
  host: Host,
  device: string,
  name: string,
  value: string,
): Promise<Result<void, AppError>> {
  const written = await writeKernelValue(host, `/sys/block/${device}/md/${name}`, `${value}\n`);
  if (written.ok) return written;
  return fail("md", `failed to set ${name} of array ${device} to '${value}': ${written.error}`);
}
