/** Gets the hardware report from its unit, in which systemd enforces the time limit and forbids network access. */
import type { HardwareReport } from "../../api/hardware.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { parseJson } from "../../lib/core/json.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";

export const HARDWARE_UNIT = "corium-hardware.service";
/** The unit's standard output. */
export const HARDWARE_REPORT_PATH = "/run/corium/hardware.json";
/** By this time the unit has finished, or systemd has stopped it. */
export const HARDWARE_REPORT_TIMEOUT_MS = 70_000;

type PendingReport = Promise<Result<HardwareReport, AppError>>;

const runningRequests = new WeakMap<Host, PendingReport>();

/** Concurrent requests share one run, because a second run would truncate the file while it is being read. */
export function requestHardwareReport(host: Host): PendingReport {
  const request = runningRequests.get(host) ?? runHardwareUnit(host).finally(() => runningRequests.delete(host));
  runningRequests.set(host, request);
  return request;
}

async function runHardwareUnit({ systemd, files }: Host): PendingReport {
  const finished = await systemd.start(HARDWARE_UNIT);
  const text = finished.ok ? await files.readText(HARDWARE_REPORT_PATH) : finished;
  const report = text.ok ? parseJson(text.value) : undefined;
  if (report !== undefined) return ok(report as HardwareReport);
  const reason = text.ok ? "its output is incomplete" : text.error.message;
  return fail("tool-failed", `failed to collect the hardware report: ${reason}`, {
    hint: "to see why, run `cctl logs NODE corium-hardware`",
  });
}
