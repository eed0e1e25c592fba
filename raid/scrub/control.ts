/** Starts, stops and reads checks of arrays. Reading goes through sysfs alone: `mdadm --detail` would wake the disks. */
import type { AppError } from "../../lib/core/app-error.ts";
import { fail } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { Result } from "../../lib/core/result.ts";
import { mdUuid } from "../argv.ts";
import type { SyncFacts } from "./progress.ts";
import { writeKernelValue } from "../../lib/files/write.ts";

/** A check makes a `read-auto` array writable by itself. */
const WRITABLE = new Set(["clean", "active", "active-idle", "write-pending", "read-auto"]);

export async function readSyncFacts(host: Host): Promise<readonly SyncFacts[]> {
  const names = await host.files.list("/sys/block");
  const devices = (names.ok ? names.value : []).filter((name) => name.startsWith("md"));
  return (await Promise.all(devices.map((device) => readOne(host, device)))).flatMap((facts) => facts ?? []);
}

async function readOne(host: Host, device: string): Promise<SyncFacts | undefined> {
  const folder = `/sys/block/${device}/md`;
  const read = async (name: string): Promise<string> => {
    const text = await host.files.readText(`${folder}/${name}`);
    return text.ok ? text.value.trim() : "";
  };
  // Read first: once it says `idle`, the counters are final. RAID 0 and inactive arrays have no such file.
  const action = await read("sync_action");
  const entries = await host.files.list(folder);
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
    uuid: mdUuid(await read("uuid")),
    level: await read("level"),
    action,
    lastAction: await read("last_sync_action"),
    isWhole:
      (await read("degraded")) === "0" &&
      (await read("resync_start")) === "none" &&
      WRITABLE.has(await read("array_state")),
    members,
    ...(completed === undefined ? {} : { completed: Number(completed) }),
    stoppedAt: Number(await read("sync_min")),
    mismatches: Number(await read("mismatch_cnt")),
    corrected,
    unreadable,
  };
}

/** Never `repair`: md can't know which copy is right, and would overwrite the other one. */
export async function startCheck(host: Host, device: string, position: number): Promise<Result<void, AppError>> {
  const placed = await set(host, device, "sync_min", String(position));
  return placed.ok ? set(host, device, "sync_action", "check") : placed;
}

export const stopCheck = (host: Host, device: string): Promise<Result<void, AppError>> =>
  set(host, device, "sync_action", "idle");

async function set(host: Host, device: string, name: string, value: string): Promise<Result<void, AppError>> {
  const written = await writeKernelValue(host, `/sys/block/${device}/md/${name}`, `${value}\n`);
  if (written.ok) return written;
  return fail("md", `${device} did not take '${value}' as its ${name}: ${written.error}`);
}
