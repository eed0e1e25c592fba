/**
 * Lets a worker request the cluster's upgrade lock. A worker may neither take the Lease nor evict pods, so it asks the
 * controllers to do both (grant.ts).
 */
import type { IndexedRelease } from "../../../lib/bundle/index-model.ts";
import { compareK0sVersions } from "../../../lib/bundle/index-steps.ts";
import type { UpgradeLockResponse } from "../../../k0s/cluster/model.ts";
import { postUpgradeLockRequest, readUpgradeLockResponse } from "../../../k0s/cluster/requests.ts";
import { type AppError, appError } from "../../../lib/core/app-error.ts";
import { ok, type Result } from "../../../lib/core/result.ts";
import { type AutoUpgradeDependencies, type UpgradePostponementCause, postponedUpgradeFailure } from "./model.ts";
import { writeUpgradeLockFile } from "./upgrade-lock.ts";

const POLL_INTERVAL_MS = 10_000;
/** Each controller checks for requests every minute, or every two minutes if its API is disabled. */
const RESPONSE_TIMEOUT_MS = 5 * 60_000;
/**
 * The limit from request to grant, allowing ten minutes for the drain. A later grant is ignored, so the Lease outlasts
 * the trial boot regardless of clock skew.
 */
const GRANT_TIMEOUT_MS = 20 * 60_000;

/**
 * On success the worker is drained and may reboot. The caller must call `scheduleUpgradeLockRelease` afterwards,
 * whatever the result.
 */
export async function requestWorkerUpgradeLock(
  ports: AutoUpgradeDependencies,
  node: string,
  { version, k0sVersion }: IndexedRelease,
): Promise<Result<void, UpgradePostponementCause>> {
  const { host, running, signal } = ports;
  // Check first that the cluster responds, so that there is nothing to clean up if it does not.
  const reachable = await readUpgradeLockResponse(host, node);
  if (!reachable.ok) return postponedUpgradeFailure("cluster", reachable.error);
  const recorded = await writeUpgradeLockFile(ports, {
    holder: `the timer of ${node}`,
    trial: { role: "worker", node, version },
  });
  if (!recorded.ok) return postponedUpgradeFailure("start", recorded.error);
  const id = Buffer.from(host.random.bytes(8)).toString("hex");
  const newerK0s = compareK0sVersions(k0sVersion, running.k0sVersion) > 0 ? k0sVersion : undefined;
  const requestedMs = host.clock.monotonicMs();
  const posted = await postUpgradeLockRequest(host, node, { id, version, newerK0s });
  if (!posted.ok) return postponedUpgradeFailure("cluster", posted.error);
  let response: UpgradeLockResponse | undefined;
  while (
    host.clock.monotonicMs() - requestedMs <
    (response?.state === "draining" ? GRANT_TIMEOUT_MS : RESPONSE_TIMEOUT_MS)
  ) {
    await host.clock.sleep(POLL_INTERVAL_MS, signal);
    if (signal.aborted)
      return postponedUpgradeFailure("late", appError("stopped", "the automatic upgrade was stopped"));
    const read = await readUpgradeLockResponse(host, node);
    if (read.ok && read.value?.id === id) response = read.value;
    if (response?.state === "granted") return ok(undefined);
    if (response?.state === "refused")
      return postponedUpgradeFailure(response.reason, appError("refused", response.message));
  }
  return postponedUpgradeFailure("controllers", noResponseError(response, k0sVersion));
}

function noResponseError(response: UpgradeLockResponse | undefined, k0sVersion: string): AppError {
  if (response?.state === "draining")
    return appError("cut", "the controller that was draining this worker stopped responding");
  const summary =
    response?.state === "seen"
      ? `only some controllers (${response.by.join(", ")}) confirmed that they run k0s ${k0sVersion} or newer`
      : "no controller granted this worker the upgrade lock";
  return appError("unanswered", `${summary} within ${RESPONSE_TIMEOUT_MS / 60_000} min`, {
    hint: "a controller does not respond if it is down, busy, or on a release that cannot grant the lock; to upgrade manually, run cctl upgrade",
  });
}
