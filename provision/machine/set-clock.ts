/** Setting the clock: that of the system, and the one that goes on while the machine is off. */
import type { AppError } from "../../lib/core/app-error.ts";
import { fail } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { Result } from "../../lib/core/result.ts";
import { ok } from "../../lib/core/result.ts";

const TIME_SERVICE = "systemd-timesyncd.service";
/** Its age is the earliest time that the service believes in, at each of its starts (systemd-timesyncd.service(8)). */
const LAST_TIME = "/var/lib/systemd/timesync/clock";

/** systemd does it, on request: the API itself may not. It refuses while a time service runs, also one that no server answers. */
export async function setClock(host: Host, toMs: number): Promise<Result<void, AppError>> {
  const began = host.clock.monotonicMs();
  const stopped = await host.systemd.stop(TIME_SERVICE);
  if (!stopped.ok) return stopped;
  // Stopping may have taken a while.
  const seconds = Math.round((toMs + host.clock.monotonicMs() - began) / 1000);
  const ran = await host.exec({ argv: ["timedatectl", "set-time", `@${seconds}`], timeoutMs: 30_000 });
  if (ran.exitCode === 0) await host.exec({ argv: ["touch", "--no-create", LAST_TIME], timeoutMs: 10_000 });
  const started = await host.systemd.start(TIME_SERVICE);
  if (ran.exitCode !== 0) {
    const said = ran.stderr.trim().split("\n").at(-1) ?? "";
    return fail("clock", `the clock could not be set${said === "" ? "" : `: ${said}`}`);
  }
  return started.ok ? ok(undefined) : started;
}
