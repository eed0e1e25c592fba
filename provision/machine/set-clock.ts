/** Sets the system clock and the hardware clock. */
import type { AppError } from "../../lib/core/app-error.ts";
import { fail } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { Result } from "../../lib/core/result.ts";
import { ok } from "../../lib/core/result.ts";
import { CLOCK_SET_MARKER_PATH } from "./read-clock.ts";

const TIME_SERVICE = "systemd-timesyncd.service";
/** At every start, timesyncd treats this file's mtime as the earliest possible time (systemd-timesyncd.service(8)). */
const TIMESYNC_CLOCK_FILE = "/var/lib/systemd/timesync/clock";

/**
 * Sets the clock through systemd, because the API process may not do so itself. timesyncd is stopped meanwhile, because
 * systemd refuses while it runs, even if no NTP server responds.
 */
export async function setSystemClock(host: Host, toMs: number): Promise<Result<void, AppError>> {
  const startedAtMs = host.clock.monotonicMs();
  const stopped = await host.systemd.stop(TIME_SERVICE);
  if (!stopped.ok) return stopped;
  // Add the time that stopping the service took.
  const seconds = Math.round((toMs + host.clock.monotonicMs() - startedAtMs) / 1000);
  const result = await host.exec({ argv: ["timedatectl", "set-time", `@${seconds}`], timeoutMs: 30_000 });
  if (result.exitCode === 0) {
    await host.exec({ argv: ["touch", "--no-create", TIMESYNC_CLOCK_FILE], timeoutMs: 10_000 });
    await markClockVerified(host);
  }
  const started = await host.systemd.start(TIME_SERVICE);
  if (result.exitCode !== 0) {
    const lastErrorLine = result.stderr.trim().split("\n").at(-1) ?? "";
    return fail("clock", `failed to set the clock${lastErrorLine === "" ? "" : `: ${lastErrorLine}`}`);
  }
  return started.ok ? ok(undefined) : started;
}

/** Records that an operator vouches for the clock. If the write fails, the clock only remains unverified. */
export async function markClockVerified(host: Host): Promise<void> {
  await host.files.write(CLOCK_SET_MARKER_PATH, "", { mode: 0o644 });
}
