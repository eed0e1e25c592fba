/**
 * Repairs two add-on states that k0s cannot resolve by itself: a deleted chart that was never installed does not go
 * away, and an interrupted upgrade blocks all later ones.
 */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { ExecResult, Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { runK0sCommand } from "../call.ts";
import { readEtcdMembers } from "../cluster/query.ts";
import { describeK0sFailure, readK0sStatus, k0sServiceName } from "../service/control.ts";
import { type ChartState, chartObjectRef } from "./parse.ts";
import {
  isHelmOperationAbandoned,
  isBlockedByHelmOperation,
  isHelmOperationOfChart,
  parsePendingHelmOperations,
  PENDING_HELM_SELECTOR,
  PENDING_HELM_JSONPATH,
  type PendingHelmOperation,
} from "./pending.ts";

const kubectl = (host: Host, ...args: readonly string[]): Promise<ExecResult> =>
  runK0sCommand(host, ["kubectl", ...args]);

export async function patchChart(
  host: Host,
  name: string,
  change: object,
  ...extraArgs: readonly string[]
): Promise<Result<void, AppError>> {
  const { resource, namespace, name: object } = chartObjectRef(name);
  const args = ["patch", resource, object, "-n", namespace, ...extraArgs, "--type=merge", "-p", JSON.stringify(change)];
  const result = await kubectl(host, ...args);
  return result.exitCode === 0
    ? ok(undefined)
    : fail("charts", `k0s kubectl patch chart ${name}: ${describeK0sFailure(result)}`);
}

/**
 * Makes k0s reconcile a chart now by respelling its timeout. k0s reconciles when the spec changes, and otherwise only
 * after a backoff of up to 15 minutes.
 */
function triggerReconcile(host: Host, name: string, { timeout = "10m" }: ChartState): Promise<Result<void, AppError>> {
  const sameDuration = timeout.endsWith("0s0s") ? timeout.slice(0, -2) : `${timeout}0s`;
  return patchChart(host, name, { spec: { timeout: sameDuration } });
}

/**
 * Lets the deletion of a never-installed chart finish by writing the release name into its status. With the name, k0s
 * uninstalls whatever exists and removes its finalizer.
 */
export async function unblockChartDeletion(
  host: Host,
  name: string,
  state: ChartState,
): Promise<Result<void, AppError>> {
  if (state.wanted === undefined) return ok(undefined);
  const { name: releaseName, namespace } = state.wanted;
  const patched = await patchChart(host, name, { status: { releaseName, namespace } }, "--subresource=status");
  if (!patched.ok) return patched;
  const triggered = await triggerReconcile(host, name, state);
  // k0s may have reconciled by itself in the meantime and deleted the object.
  return triggered.ok || triggered.error.message.includes("(NotFound)") ? ok(undefined) : triggered;
}

/**
 * Lists the Helm upgrades and rollbacks that have started and not finished, whether k0s or someone else started them.
 */
export async function readPendingHelmOperations(
  host: Host,
): Promise<Result<readonly PendingHelmOperation[], AppError>> {
  const result = await kubectl(
    host,
    "get",
    "secrets",
    "-A",
    "-l",
    PENDING_HELM_SELECTOR,
    "-o",
    `jsonpath=${PENDING_HELM_JSONPATH}`,
  );
  if (result.exitCode !== 0) return fail("charts", `k0s kubectl get secrets: ${describeK0sFailure(result)}`);
  const records = parsePendingHelmOperations(result.stdout);
  return records === undefined ? fail("charts", "failed to parse the output of k0s kubectl get secrets") : ok(records);
}

/**
 * Returns the wall-clock start time of k0s if this is the only controller. Any Helm operation from before then was
 * interrupted along with the API server.
 */
async function startOfOnlyController(host: Host): Promise<number | undefined> {
  const unit = await host.systemd.status(k0sServiceName("k0scontroller"));
  if (!unit.ok || unit.value.startedMs === undefined) return undefined;
  const status = await readK0sStatus(host);
  if (!status.ok) return undefined;
  if (status.value.role !== "single") {
    const members = await readEtcdMembers(host);
    if (!members.ok || members.value.length !== 1) return undefined;
  }
  return host.clock.nowMs() - (host.clock.monotonicMs() - unit.value.startedMs);
}

/**
 * Deletes the abandoned Helm records that block a chart, and returns true if it is now unblocked. Records that may
 * still be in progress are left alone.
 */
export async function clearAbandonedHelmOperation(
  host: Host,
  name: string,
  state: ChartState,
): Promise<Result<boolean, AppError>> {
  if (!isBlockedByHelmOperation(state)) return ok(false);
  const pending = await readPendingHelmOperations(host);
  if (!pending.ok) return pending;
  const records = pending.value.filter((record) => isHelmOperationOfChart(record, state));
  const startedMs = await startOfOnlyController(host);
  const now = { nowMs: host.clock.nowMs(), ...(startedMs === undefined ? {} : { startedMs }) };
  if (!records.every((record) => isHelmOperationAbandoned(record, state, now))) return ok(false);
  for (const { namespace, release, version } of records) {
    // Selecting by label spares a record that has finished in the meantime.
    const selector = `${PENDING_HELM_SELECTOR},name=${release},version=${version}`;
    const result = await kubectl(host, "delete", "secret", "-n", namespace, "-l", selector);
    if (result.exitCode !== 0) return fail("charts", `k0s kubectl delete secret: ${describeK0sFailure(result)}`);
  }
  const triggered = await triggerReconcile(host, name, state);
  return triggered.ok ? ok(true) : triggered;
}
