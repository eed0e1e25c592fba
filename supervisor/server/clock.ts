/** Sets the node's clock when no NTP server does: from the client that claims the node, or on request. */
import type { AppError } from "../../lib/core/app-error.ts";
import { fail } from "../../lib/core/app-error.ts";
import type { Result } from "../../lib/core/result.ts";
import { ok } from "../../lib/core/result.ts";
import { markClockVerified, setSystemClock } from "../../provision/machine/set-clock.ts";
import { isClockSynced, readImageBuildTimeMs } from "../../provision/machine/read-clock.ts";
import type { ApiServices } from "./services.ts";

/** This header carries the enrolling client's time in ISO 8601. */
export const CLIENT_TIME_HEADER = "corium-time";

/** A smaller difference is not worth stepping the clock. */
const MIN_CLOCK_STEP_MS = 60_000;

type ClockServices = Pick<ApiServices, "host" | "state">;

export const formatIsoMinute = (ms: number): string => new Date(ms).toISOString().replace(/:\d\d\.\d+Z$/, "Z");

/** The current time cannot be earlier than the time at which the running image was built. */
export async function refuseTimeBeforeImageBuild(
  { host }: Pick<ClockServices, "host">,
  toMs: number,
): Promise<Result<void, AppError>> {
  const imageMs = await readImageBuildTimeMs(host);
  if (toMs >= imageMs) return ok(undefined);
  return fail(
    "too-early",
    `the time ${formatIsoMinute(toMs)} cannot be right, because this image was built at ${formatIsoMinute(imageMs)}`,
  );
}

/**
 * Records the time as confirmed, even if a later time was confirmed before. A wrong later time would make valid
 * certificates look expired.
 */
export function recordConfirmedTime({ state }: Pick<ClockServices, "state">, atMs: number, source: string): void {
  const before = state.meta.timeFloorMs();
  state.meta.set("time-floor-ms", String(Math.floor(atMs)));
  if (before <= atMs) return;
  const message = `${source} reports the time as ${formatIsoMinute(atMs)}; discarded the later time ${formatIsoMinute(before)} that this node had recorded`;
  state.events.add({ atMs, kind: "clock-set", severity: "warning", message });
}

export async function setClockAndRecord(
  { host, state }: ClockServices,
  toMs: number,
  source: string,
): Promise<Result<void, AppError>> {
  const previousMs = host.clock.nowMs();
  const set = await setSystemClock(host, toMs);
  if (!set.ok) return set;
  const atMs = host.clock.nowMs();
  recordConfirmedTime({ state }, atMs, source);
  const message = `the clock was changed from ${formatIsoMinute(previousMs)} to ${formatIsoMinute(atMs)} by ${source}`;
  state.events.add({ atMs, kind: "clock-set", severity: "info", message });
  return ok(undefined);
}

/**
 * A machine with no clock battery and no NTP server takes the time from the client that claims it. A synchronized clock
 * is left alone. A failure only adds an event, and the claim still succeeds.
 */
export async function setClockFromEnrollingClient(
  services: ClockServices,
  sent: string | null,
  source: string,
): Promise<void> {
  const { host, state } = services;
  const toMs = sent === null ? Number.NaN : Date.parse(sent);
  if (Math.abs(toMs - host.clock.nowMs()) < MIN_CLOCK_STEP_MS) return markClockVerified(host);
  if (Number.isNaN(toMs) || (await isClockSynced(host))) return;
  const checked = await refuseTimeBeforeImageBuild(services, toMs);
  const result = checked.ok ? await setClockAndRecord(services, toMs, source) : checked;
  if (result.ok) return;
  const message = `failed to set the clock from the enrolling client: ${result.error.message}`;
  state.events.add({ atMs: host.clock.nowMs(), kind: "clock-set", severity: "warning", message });
}
