/** The node's time, when no time server gives it: from whoever claims the node, and from whoever sets it. */
import type { AppError } from "../../lib/core/app-error.ts";
import { fail } from "../../lib/core/app-error.ts";
import type { Result } from "../../lib/core/result.ts";
import { ok } from "../../lib/core/result.ts";
import { setClock } from "../../provision/machine/set-clock.ts";
import { isClockSynced, readImageTime } from "../../provision/first-boot/gather.ts";
import type { ApiServices } from "./services.ts";

/** The time on the claimer's clock, ISO 8601; an older node does not read it, and an older cctl does not send it. */
export const TIME_HEADER = "corium-time";

/** A difference that is not worth a jump of the clock. */
const NEAR_MS = 60_000;

type Parts = Pick<ApiServices, "host" | "state">;

export const minuteOf = (ms: number): string => new Date(ms).toISOString().replace(/:\d\d\.\d+Z$/, "Z");

/** Nothing before that is believed, whoever says it. */
export async function checkTime({ host }: Pick<Parts, "host">, toMs: number): Promise<Result<void, AppError>> {
  const imageMs = await readImageTime(host);
  if (toMs >= imageMs) return ok(undefined);
  return fail("too-early", `it is later than ${minuteOf(toMs)}: this image was built at ${minuteOf(imageMs)}`);
}

/** Also where a later one was confirmed before: by it certificates have ended that are valid. */
export function believe({ state }: Pick<Parts, "state">, atMs: number, by: string): void {
  const before = state.meta.timeFloorMs();
  state.meta.set("time-floor-ms", String(Math.floor(atMs)));
  if (before <= atMs) return;
  const message = `${minuteOf(atMs)} is the time, says ${by}, and not ${minuteOf(before)}, which this node had confirmed`;
  state.events.add({ atMs, kind: "clock-set", severity: "warning", message });
}

export async function takeTime({ host, state }: Parts, toMs: number, by: string): Promise<Result<void, AppError>> {
  const wasMs = host.clock.nowMs();
  const set = await setClock(host, toMs);
  if (!set.ok) return set;
  const atMs = host.clock.nowMs();
  believe({ state }, atMs, by);
  const message = `the clock said ${minuteOf(wasMs)} and was set to ${minuteOf(atMs)} by ${by}`;
  state.events.add({ atMs, kind: "clock-set", severity: "info", message });
  return ok(undefined);
}

/**
 * A machine without battery and time server knows no better than the one who claims it. A clock that a time server keeps
 * stays. What goes wrong is an event: the claim stands without it.
 */
export async function takeClaimersTime(parts: Parts, sent: string | null, by: string): Promise<void> {
  const { host, state } = parts;
  const toMs = sent === null ? Number.NaN : Date.parse(sent);
  if (Number.isNaN(toMs) || Math.abs(toMs - host.clock.nowMs()) < NEAR_MS || (await isClockSynced(host))) return;
  const checked = await checkTime(parts, toMs);
  const taken = checked.ok ? await takeTime(parts, toMs, by) : checked;
  if (taken.ok) return;
  const message = `the claimer's time was not taken: ${taken.error.message}`;
  state.events.add({ atMs: host.clock.nowMs(), kind: "clock-set", severity: "warning", message });
}
