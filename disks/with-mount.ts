/** Filesystems that are mounted for a moment only. */
import type { AppError } from "../lib/core/app-error.ts";
import type { ExecResult, Host } from "../lib/core/ports.ts";
import type { Result } from "../lib/core/result.ts";
import { minuteMs, outcomeOf, tool } from "./tool.ts";

export const mountRoot = "/run/corium/install";
const UNMOUNT_ATTEMPTS = 15;

/** Unmounted whatever happens in between; a mount that an earlier try left behind goes first. */
export async function withMount<T>(
  host: Host,
  device: string,
  type: "ext4" | "vfat",
  access: "ro" | "rw",
  work: (root: string) => Promise<Result<T, AppError>>,
): Promise<Result<T, AppError>> {
  const root = `${mountRoot}/${device.slice(device.lastIndexOf("/") + 1)}`;
  const folder = await tool(host, ["mkdir", "-p", root]);
  if (!folder.ok) return folder;
  await host.exec({ argv: ["umount", "--quiet", root] });
  const mounted = await tool(host, ["mount", "-t", type, "-o", access, device, root]);
  if (!mounted.ok) return mounted;
  const outcome = await work(root);
  const unmounted = outcomeOf(await unmount(host, root, 10 * minuteMs));
  if (!outcome.ok) return outcome;
  if (!unmounted.ok) return unmounted;
  const flushed = await tool(host, ["blockdev", "--flushbufs", device]);
  return flushed.ok ? outcome : flushed;
}

/**
 * A program that just ended may still have a file open, and whoever asks how full the file systems are holds each of them:
 * they let go in a moment.
 */
export async function unmount(host: Host, point: string, timeoutMs: number): Promise<ExecResult> {
  for (let attempt = 1; ; attempt += 1) {
    const ran = await host.exec({ argv: ["umount", point], timeoutMs });
    if (ran.exitCode === 0 || attempt === UNMOUNT_ATTEMPTS || !/busy/i.test(ran.stderr)) return ran;
    await host.clock.sleep(1_000);
  }
}
