/**
 * What k0s can't get out of by itself with an add-on: one that never was installed does not leave, and an upgrade that was
 * cut off holds up all later ones.
 */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { ExecResult, Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { callK0s } from "../call.ts";
import { readMembers } from "../cluster/ask.ts";
import { failureOf, readStatus, service } from "../service/control.ts";
import { type ChartState, chartRef } from "./parse.ts";
import { isAbandoned, isHeldUp, isOf, parsePending, PENDING, PENDING_TEMPLATE, type PendingRecord } from "./pending.ts";

const kubectl = (host: Host, ...args: readonly string[]): Promise<ExecResult> => callK0s(host, ["kubectl", ...args]);

async function patch(
  host: Host,
  name: string,
  change: object,
  ...more: readonly string[]
): Promise<Result<void, AppError>> {
  const { resource, namespace, name: object } = chartRef(name);
  const args = ["patch", resource, object, "-n", namespace, ...more, "--type=merge", "-p", JSON.stringify(change)];
  const result = await kubectl(host, ...args);
  return result.exitCode === 0
    ? ok(undefined)
    : fail("charts", `k0s kubectl patch chart ${name}: ${failureOf(result)}`);
}

/**
 * k0s looks at a chart when its spec changes, and otherwise after a wait that grows with each failure, up to a quarter of an
 * hour. Another way to write the same duration is such a change.
 */
function wake(host: Host, name: string, { timeout = "10m" }: ChartState): Promise<Result<void, AppError>> {
  const sameTime = timeout.endsWith("0s0s") ? timeout.slice(0, -2) : `${timeout}0s`;
  return patch(host, name, { spec: { timeout: sameTime } });
}

/** Once k0s has the name, it uninstalls what there is of it, and lets go. */
export async function letGo(host: Host, name: string, state: ChartState): Promise<Result<void, AppError>> {
  if (state.wanted === undefined) return ok(undefined);
  const { name: releaseName, namespace } = state.wanted;
  const told = await patch(host, name, { status: { releaseName, namespace } }, "--subresource=status");
  if (!told.ok) return told;
  const woken = await wake(host, name, state);
  // k0s may have looked by itself in between, and let go.
  return woken.ok || woken.error.message.includes("(NotFound)") ? ok(undefined) : woken;
}

/** Upgrades and rollbacks that helm has begun and not ended, k0s's own and others. */
export async function readPending(host: Host): Promise<Result<readonly PendingRecord[], AppError>> {
  const result = await kubectl(host, "get", "secrets", "-A", "-l", PENDING, "-o", `jsonpath=${PENDING_TEMPLATE}`);
  if (result.exitCode !== 0) return fail("charts", `k0s kubectl get secrets: ${failureOf(result)}`);
  const records = parsePending(result.stdout);
  return records === undefined ? fail("charts", "k0s kubectl get secrets printed something else") : ok(records);
}

/** By the wall clock, when this is the only controller: whatever helm did before then was cut off with its API server. */
async function startOfOnlyController(host: Host): Promise<number | undefined> {
  const unit = await host.systemd.status(service("k0scontroller"));
  if (!unit.ok || unit.value.startedMs === undefined) return undefined;
  const status = await readStatus(host);
  if (!status.ok) return undefined;
  if (status.value.role !== "single") {
    const members = await readMembers(host);
    if (!members.ok || members.value.length !== 1) return undefined;
  }
  return host.clock.nowMs() - (host.clock.monotonicMs() - unit.value.startedMs);
}

/** Whether nothing holds it up any more: what somebody may still be at work on is left alone. */
export async function freeHeldUp(host: Host, name: string, state: ChartState): Promise<Result<boolean, AppError>> {
  if (!isHeldUp(state)) return ok(false);
  const pending = await readPending(host);
  if (!pending.ok) return pending;
  const records = pending.value.filter((record) => isOf(record, state));
  const startedMs = await startOfOnlyController(host);
  const now = { nowMs: host.clock.nowMs(), ...(startedMs === undefined ? {} : { startedMs }) };
  if (!records.every((record) => isAbandoned(record, state, now))) return ok(false);
  for (const { namespace, release, version } of records) {
    // By its labels: what has ended meanwhile stays.
    const selector = `${PENDING},name=${release},version=${version}`;
    const result = await kubectl(host, "delete", "secret", "-n", namespace, "-l", selector);
    if (result.exitCode !== 0) return fail("charts", `k0s kubectl delete secret: ${failureOf(result)}`);
  }
  const woken = await wake(host, name, state);
  return woken.ok ? ok(true) : woken;
}
