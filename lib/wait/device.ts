import { type AppError, fail } from "../core/app-error.ts";
import type { Host } from "../core/ports.ts";
import { ok, type Result } from "../core/result.ts";
import { pollUntil } from "./poll.ts";

const APPEAR_TIMEOUT_MS = 30_000;

export async function pathExists(host: Pick<Host, "files">, path: string): Promise<boolean> {
  const stat = await host.files.stat(path);
  return stat.ok && stat.value !== null;
}

/** Waits for udev to create a device node or a link to one. */
export async function waitForDevice(
  host: Host,
  path: string,
  report: (message: string) => void,
): Promise<Result<void, AppError>> {
  const wait = { timeoutMs: APPEAR_TIMEOUT_MS, intervalMs: 500, onWait: () => report(`waiting for ${path} to appear`) };
  if (await pollUntil(host.clock, wait, () => pathExists(host, path))) return ok(undefined);
  return fail("device-absent", `timed out after ${APPEAR_TIMEOUT_MS / 1000} s waiting for device ${path} to appear`);
}
