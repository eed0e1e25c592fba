/**
 * Manages the Kubernetes Lease that locks a cluster while one of its nodes is upgraded. The holder is a name and not a
 * process, so the Lease survives the holder's reboot and any controller can renew or release it. Expiry is checked
 * against the clock of the controller that handles the request.
 */
import { getValueAtPath } from "../../config/path.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { parseJson } from "../../lib/core/json.ts";
import type { ExecResult, Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { runK0sCommand } from "../call.ts";
import { describeK0sFailure } from "../service/control.ts";
import {
  type FailedNodeTrialBoot,
  UPGRADE_LEASE_NAME,
  UPGRADE_LEASE_NAMESPACE,
  type UpgradeLease,
  upgradeLeaseHeldFailure,
  type UpgradeLeaseRecord,
} from "./model.ts";

/** A write that loses a race is followed by a new read, which usually finds the Lease held. */
const MAX_ATTEMPTS = 3;
const LOST_RACE = /\((?:Conflict|AlreadyExists|NotFound)\)/;

const LAST_HOLDER = "corium/last-holder";
const FAILED_ON = { controller: "corium/failed-on-controller", worker: "corium/failed-on-worker" } as const;

type LeaseHost = Pick<Host, "exec" | "clock">;

interface VersionedLeaseRecord extends UpgradeLeaseRecord {
  /** Absent if the Lease object does not exist. */
  readonly resourceVersion?: string;
}

interface LeaseUpdate {
  readonly annotations: Readonly<Record<string, string>>;
  /** The Lease's new spec. Absent when the Lease is being released. */
  readonly spec?: object;
}

/** Returns the current holder of the upgrade Lease, or undefined if it is free. */
export async function readUpgradeLease(host: LeaseHost): Promise<Result<UpgradeLease | undefined, AppError>> {
  const found = await readUpgradeLeaseRecord(host);
  return found.ok ? ok(found.value.lease) : found;
}

/**
 * Acquires the upgrade Lease, or renews it for its holder, for `seconds` from now. Fails with the code `lease-held` or
 * `kubernetes`.
 */
export async function acquireUpgradeLease(
  host: LeaseHost,
  holder: string,
  seconds: number,
): Promise<Result<UpgradeLease, AppError>> {
  const nowMs = host.clock.nowMs();
  // Kubernetes accepts this timestamp only with six decimal places.
  const renewTime = new Date(nowMs).toISOString().replace("Z", "000Z");
  const spec = { holderIdentity: holder, leaseDurationSeconds: seconds, renewTime };
  const other = await compareAndSwap(host, holder, { annotations: { [LAST_HOLDER]: holder }, spec });
  if (!other.ok) return other;
  return other.value === undefined
    ? ok({ holder, untilMs: nowMs + seconds * 1000 })
    : upgradeLeaseHeldFailure(other.value);
}

/**
 * Releases the upgrade Lease unless someone else holds it. A `failed` trial boot is recorded in the same write, so that
 * the next holder sees it.
 */
export async function releaseUpgradeLease(
  host: LeaseHost,
  holder: string,
  failed?: FailedNodeTrialBoot,
): Promise<Result<void, AppError>> {
  const annotations = failed === undefined ? {} : { [FAILED_ON[failed.role]]: `${failed.version} ${failed.node}` };
  const other = await compareAndSwap(host, holder, { annotations });
  return other.ok ? ok(undefined) : other;
}

/**
 * Writes the update unless the Lease has changed since it was read. If someone else holds the Lease, returns it without
 * writing.
 */
async function compareAndSwap(
  host: LeaseHost,
  holder: string,
  change: LeaseUpdate,
): Promise<Result<UpgradeLease | undefined, AppError>> {
  for (let attempt = 1; ; attempt += 1) {
    const found = await readUpgradeLeaseRecord(host);
    if (!found.ok) return found;
    const { resourceVersion, lease } = found.value;
    if (lease === undefined ? change.spec === undefined : lease.holder !== holder) return ok(lease);
    const result = await writeLease(host, resourceVersion, change);
    if (result.exitCode === 0) return ok(undefined);
    if (attempt === MAX_ATTEMPTS || !LOST_RACE.test(result.stderr)) {
      return fail("kubernetes", `failed to write the Lease ${UPGRADE_LEASE_NAME}: ${describeK0sFailure(result)}`);
    }
  }
}

/**
 * Creates or patches the Lease. The API server rejects creating one that exists and patching with a stale
 * resourceVersion.
 */
function writeLease(host: LeaseHost, resourceVersion: string | undefined, change: LeaseUpdate): Promise<ExecResult> {
  const { annotations, spec = { holderIdentity: "" } } = change;
  if (resourceVersion === undefined) {
    const metadata = { name: UPGRADE_LEASE_NAME, namespace: UPGRADE_LEASE_NAMESPACE, annotations };
    const stdin = JSON.stringify({ apiVersion: "coordination.k8s.io/v1", kind: "Lease", metadata, spec });
    return runK0sCommand(host, ["kubectl", "create", "-f", "-"], { stdin });
  }
  const patch = JSON.stringify({ metadata: { resourceVersion, annotations }, spec });
  return runK0sCommand(host, [
    "kubectl",
    "patch",
    "lease",
    UPGRADE_LEASE_NAME,
    "-n",
    UPGRADE_LEASE_NAMESPACE,
    "--type",
    "merge",
    "-p",
    patch,
  ]);
}

export async function readUpgradeLeaseRecord(host: LeaseHost): Promise<Result<VersionedLeaseRecord, AppError>> {
  const result = await runK0sCommand(host, [
    "kubectl",
    "get",
    "lease",
    UPGRADE_LEASE_NAME,
    "-n",
    UPGRADE_LEASE_NAMESPACE,
    "-o",
    "json",
  ]);
  if (result.exitCode !== 0) {
    const isAbsent = result.stderr.includes(`"${UPGRADE_LEASE_NAME}" not found`);
    return isAbsent
      ? ok({ failed: [] })
      : fail("kubernetes", `failed to read the Lease ${UPGRADE_LEASE_NAME}: ${describeK0sFailure(result)}`);
  }
  const object = parseJson(result.stdout);
  const resourceVersion = getValueAtPath(object, ["metadata", "resourceVersion"]);
  if (typeof resourceVersion !== "string")
    return fail("kubernetes", "failed to parse the output of k0s kubectl get lease");
  const spec = (key: string): unknown => getValueAtPath(object, ["spec", key]);
  const holder = spec("holderIdentity");
  const annotation = (key: string): unknown => getValueAtPath(object, ["metadata", "annotations", key]);
  const renewedMs = Date.parse(String(spec("renewTime")));
  const untilMs = renewedMs + Number(spec("leaseDurationSeconds")) * 1000;
  const isHeld = typeof holder === "string" && holder !== "" && untilMs > host.clock.nowMs();
  const last = annotation(LAST_HOLDER);
  const failed = (["controller", "worker"] as const).flatMap((role) => {
    const text = annotation(FAILED_ON[role]);
    const [version, node] = typeof text === "string" ? text.split(" ") : [];
    return version === undefined || node === undefined ? [] : { role, version, node };
  });
  return ok({
    resourceVersion,
    failed,
    ...(isHeld ? { lease: { holder, untilMs } } : {}),
    ...(typeof last === "string" ? { last: { holder: last, renewedMs } } : {}),
  });
}
