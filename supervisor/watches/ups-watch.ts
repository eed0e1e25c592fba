/**
 * Reports a UPS that is on battery, or whose status cannot be read. The shutdown itself is upsmon's job, and works
 * without this watch.
 */
import type { Document } from "../../config/document.ts";
import type { Host } from "../../lib/core/ports.ts";
import { formatUpsAddress } from "../../render/outbound/render-ups.ts";
import type { HealthProblem } from "../node/health-problem.ts";
import {
  createWatcher,
  createWatcherStateStore,
  recordWatcherEvents,
  type Watcher,
  type WatcherDependencies,
} from "../node/watch-loop.ts";

export interface UpsWatchDependencies extends WatcherDependencies {
  readonly ups: () => Document["ups"];
}

export interface UpsWatcher extends Watcher {
  readonly healthProblems: () => readonly HealthProblem[];
}

interface UpsReading {
  readonly condition: "on-line" | "on-battery" | "unreadable";
  readonly message: string;
}

const POLL_MS = 30_000;
const QUERY_TIMEOUT_MS = 10_000;

async function readUps(host: Host, address: string): Promise<UpsReading> {
  const result = await host.exec({ argv: ["upsc", "--", address, "ups.status"], timeoutMs: QUERY_TIMEOUT_MS });
  if (result.exitCode !== 0) {
    const reason = result.timedOut ? "timed out" : (/^Error: (.+)/m.exec(result.stderr)?.[1] ?? "upsc failed");
    const message = `failed to read the status of UPS ${address} (${reason}), so this node would not notice a power failure; check the NUT server and the document's ups block`;
    return { condition: "unreadable", message };
  }
  return result.stdout.split(/\s+/).includes("OB")
    ? { condition: "on-battery", message: `UPS ${address} is on battery; this node powers off when the battery is low` }
    : { condition: "on-line", message: `UPS ${address} is on line power` };
}

export function createUpsWatcher(watch: UpsWatchDependencies): UpsWatcher {
  const memory = createWatcherStateStore<{ readonly problem?: UpsReading }>(watch, {});
  let hasJustFailed = false;

  async function poll(): Promise<void> {
    const ups = watch.ups();
    const reading = ups && (await readUps(watch.host, formatUpsAddress(ups)));
    // One failure is tolerated, because the network may still be starting or the server restarting.
    const isFirstFailure = reading?.condition === "unreadable" && !hasJustFailed;
    hasJustFailed = reading?.condition === "unreadable";
    if (isFirstFailure) return;
    const reported = memory.value.problem?.condition ?? "on-line";
    memory.value = reading === undefined || reading.condition === "on-line" ? {} : { problem: reading };
    if (reading === undefined || reading.condition === reported) return;
    const severity = reading.condition === "on-line" ? "info" : "warning";
    recordWatcherEvents(watch, { kind: "ups", severity, message: reading.message });
  }

  return {
    ...createWatcher(watch, { poll, memory, pollMs: POLL_MS, isSlow: true, failure: "failed to check the UPS" }),
    healthProblems: () =>
      memory.value.problem === undefined ? [] : [{ name: "ups", message: memory.value.problem.message }],
  };
}
