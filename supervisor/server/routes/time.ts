import { z } from "zod";

import { isClockSynced } from "../../../provision/machine/read-clock.ts";
import { describeRequester } from "../../../state/requester.ts";
import { recordConfirmedTime, refuseTimeBeforeImageBuild, formatIsoMinute, setClockAndRecord } from "../clock.ts";
import type { TimeAnswer } from "../../../api/wire.ts";
import { jsonResponse, problem, formatErrorForResponse } from "../problem.ts";
import type { RouteResult } from "../reply.ts";
import type { Route, RouteContext } from "../route.ts";
import { MAX_SMALL_BODY_BYTES, defineRouteWithBody } from "../route.ts";

const timeSchema = z.strictObject({
  time: z.iso.datetime({ offset: true }).meta({ description: "an ISO 8601 timestamp, such as 2026-05-01T10:00:00Z" }),
});

export const TIME_ROUTES: readonly Route[] = [
  {
    id: "getTime",
    method: "GET",
    path: "/v1/time",
    role: "readonly",
    summary: "Get the node's time and whether it is synchronized by NTP",
    run: async ({ services }) => jsonResponse(200, await readTimeStatus(services)),
  },
  defineRouteWithBody({
    id: "setTime",
    method: "POST",
    path: "/v1/time",
    role: "admin",
    summary: "Set the node's clock, unless it is synchronized by NTP",
    schema: timeSchema,
    limitBytes: MAX_SMALL_BODY_BYTES,
    run: handleSetTime,
  }),
];

async function readTimeStatus({ host, state }: Pick<RouteContext["services"], "host" | "state">): Promise<TimeAnswer> {
  const synchronized = await isClockSynced(host);
  const nowMs = host.clock.nowMs();
  const floorMs = state.meta.timeFloorMs();
  const latest = floorMs > nowMs ? { latest: new Date(floorMs).toISOString() } : {};
  return { now: new Date(nowMs).toISOString(), synchronized, ...latest };
}

async function handleSetTime({
  services,
  body,
  requester,
}: RouteContext<z.output<typeof timeSchema>>): Promise<RouteResult<"setTime">> {
  const { host, state } = services;
  const nowMs = host.clock.nowMs();
  const toMs = Date.parse(body.time);
  const floorMs = state.meta.timeFloorMs();
  const isLocal = requester.kind !== "operator";
  if (await isClockSynced(host)) {
    if (isLocal && floorMs > nowMs) {
      recordConfirmedTime(services, nowMs, describeRequester(requester));
      return jsonResponse(200, await readTimeStatus(services));
    }
    return problem(
      409,
      `cannot set the clock because it is synchronized by NTP (current time ${formatIsoMinute(nowMs)}); nothing was changed`,
      {
        reason: "synchronized",
      },
    );
  }
  const checked = await refuseTimeBeforeImageBuild(services, toMs);
  if (!checked.ok) return problem(409, formatErrorForResponse(checked.error), { reason: checked.error.code });
  // Going back would make expired certificates valid again, so only a local caller may do it.
  if (!isLocal && toMs < floorMs) {
    return problem(
      409,
      `cannot set the clock to ${formatIsoMinute(toMs)}, which is before the node's last confirmed time ${formatIsoMinute(floorMs)}; to set an earlier time, press s on the console`,
      { reason: "time-floor" },
    );
  }
  const result = await setClockAndRecord(services, toMs, describeRequester(requester));
  return result.ok
    ? jsonResponse(200, await readTimeStatus(services))
    : problem(503, formatErrorForResponse(result.error), { reason: result.error.code });
}
