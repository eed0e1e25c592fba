/**
 * The Lease that whoever upgrades a node of a cluster holds. It lives in the cluster and is held by a name, not by a process:
 * it outlasts the reboot of its holder, and any controller renews it or gives it back. Its end is judged by the clock of
 * the controller that is asked.
 */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { parseJson } from "../../lib/core/json.ts";
import type { ExecResult, Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { callK0s } from "../call.ts";
import { valueAt } from "../merge.ts";
import { failureOf } from "../service/control.ts";
import type { LeaseRecord, NodeTrial, UpgradeLease } from "./model.ts";

const NAME = "corium-upgrade";
const NAMESPACE = "kube-system";
/** A write that lost against another one is followed by a new look, which usually finds the Lease held. */
const TRIES = 3;
const LOST_RACE = /\((?:Conflict|AlreadyExists|NotFound)\)/;

const LAST_HOLDER = "corium/last-holder";
const FAILED_ON = { controller: "corium/failed-on-controller", worker: "corium/failed-on-worker" } as const;

type Caller = Pick<Host, "exec" | "clock">;

interface Found extends LeaseRecord {
  /** Absent where there is no such object. */
  readonly resourceVersion?: string;
}

interface Change {
  readonly annotations: Readonly<Record<string, string>>;
  /** Absent: it is given back. */
  readonly spec?: object;
}

/** Who holds it now. */
export async function readLease(host: Caller): Promise<Result<UpgradeLease | undefined, AppError>> {
  const found = await readLeaseRecord(host);
  return found.ok ? ok(found.value.lease) : found;
}

/** Takes it, or renews it for its holder, until `seconds` from now. `code`: `lease-held`, or `kubernetes`. */
export async function takeLease(
  host: Caller,
  holder: string,
  seconds: number,
): Promise<Result<UpgradeLease, AppError>> {
  const nowMs = host.clock.nowMs();
  // Kubernetes takes this time with six decimals only.
  const renewTime = new Date(nowMs).toISOString().replace("Z", "000Z");
  const spec = { holderIdentity: holder, leaseDurationSeconds: seconds, renewTime };
  const other = await swap(host, holder, { annotations: { [LAST_HOLDER]: holder }, spec });
  if (!other.ok) return other;
  return other.value === undefined ? ok({ holder, untilMs: nowMs + seconds * 1000 }) : heldBy(other.value);
}

/** Nothing happens to one that somebody else holds. `failed` is noted in the same write, so whoever is next sees it. */
export async function releaseLease(host: Caller, holder: string, failed?: NodeTrial): Promise<Result<void, AppError>> {
  const annotations = failed === undefined ? {} : { [FAILED_ON[failed.role]]: `${failed.version} ${failed.node}` };
  const other = await swap(host, holder, { annotations });
  return other.ok ? ok(undefined) : other;
}

export function heldBy({ holder, untilMs }: UpgradeLease): Result<never, AppError> {
  const until = new Date(untilMs).toISOString().replace(/\.\d+/, "");
  return fail("lease-held", `${holder} upgrades this cluster, and holds its Lease until ${until}`, {
    hint: `wait for that; if it was given up and no node is on trial: kubectl delete lease -n ${NAMESPACE} ${NAME}`,
  });
}

/** Writes the change, unless the Lease has changed since it was read. Gives the other one who holds it. */
async function swap(host: Caller, holder: string, change: Change): Promise<Result<UpgradeLease | undefined, AppError>> {
  for (let tried = 1; ; tried += 1) {
    const found = await readLeaseRecord(host);
    if (!found.ok) return found;
    const { resourceVersion, lease } = found.value;
    if (lease === undefined ? change.spec === undefined : lease.holder !== holder) return ok(lease);
    const ran = await write(host, resourceVersion, change);
    if (ran.exitCode === 0) return ok(undefined);
    if (tried === TRIES || !LOST_RACE.test(ran.stderr)) {
      return fail("kubernetes", `the Lease ${NAME} can't be written: ${failureOf(ran)}`);
    }
  }
}

/** The API server refuses to create what is there, and a patch that names another version than the object has. */
function write(host: Caller, resourceVersion: string | undefined, change: Change): Promise<ExecResult> {
  const { annotations, spec = { holderIdentity: "" } } = change;
  if (resourceVersion === undefined) {
    const metadata = { name: NAME, namespace: NAMESPACE, annotations };
    const stdin = JSON.stringify({ apiVersion: "coordination.k8s.io/v1", kind: "Lease", metadata, spec });
    return callK0s(host, ["kubectl", "create", "-f", "-"], { stdin });
  }
  const patch = JSON.stringify({ metadata: { resourceVersion, annotations }, spec });
  return callK0s(host, ["kubectl", "patch", "lease", NAME, "-n", NAMESPACE, "--type", "merge", "-p", patch]);
}

export async function readLeaseRecord(host: Caller): Promise<Result<Found, AppError>> {
  const ran = await callK0s(host, ["kubectl", "get", "lease", NAME, "-n", NAMESPACE, "-o", "json"]);
  if (ran.exitCode !== 0) {
    const isAbsent = ran.stderr.includes(`"${NAME}" not found`);
    return isAbsent ? ok({ failed: [] }) : fail("kubernetes", `the Lease ${NAME} can't be read: ${failureOf(ran)}`);
  }
  const object = parseJson(ran.stdout);
  const resourceVersion = valueAt(object, ["metadata", "resourceVersion"]);
  if (typeof resourceVersion !== "string") return fail("kubernetes", "k0s kubectl get lease printed something else");
  const spec = (key: string): unknown => valueAt(object, ["spec", key]);
  const holder = spec("holderIdentity");
  const note = (key: string): unknown => valueAt(object, ["metadata", "annotations", key]);
  const renewedMs = Date.parse(String(spec("renewTime")));
  const untilMs = renewedMs + Number(spec("leaseDurationSeconds")) * 1000;
  const isHeld = typeof holder === "string" && holder !== "" && untilMs > host.clock.nowMs();
  const last = note(LAST_HOLDER);
  const failed = (["controller", "worker"] as const).flatMap((role) => {
    const text = note(FAILED_ON[role]);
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
