/**
 * The Lease that whoever upgrades a node of a cluster holds. It lives in the cluster and is held by a name, not by a process:
 * it outlasts the reboot of its holder, and any controller renews it or gives it back. Its end is judged by the clock of
 * the controller that is asked.
 */
import { type AppError, fail } from "../../kit/app-error.ts";
import { parseJson } from "../../kit/json.ts";
import type { ExecResult, Host } from "../../kit/ports.ts";
import { ok, type Result } from "../../kit/result.ts";
import { callK0s } from "../call.ts";
import { valueAt } from "../merge.ts";
import { failureOf } from "../service/control.ts";

const NAME = "corium-upgrade";
const NAMESPACE = "kube-system";
/** A write that lost against another one is followed by a new look, which usually finds the Lease held. */
const TRIES = 3;
const LOST_RACE = /\((?:Conflict|AlreadyExists|NotFound)\)/;

export interface UpgradeLease {
  /** In words, for people: `operator ann`. Whoever comes with the same words is the same holder. */
  readonly holder: string;
  readonly untilMs: number;
}

type Asker = Pick<Host, "exec" | "clock">;

interface Found {
  /** Absent where there is no such object. */
  readonly resourceVersion?: string;
  /** Absent where it was given back or has run out. */
  readonly lease?: UpgradeLease;
}

/** Who holds it now. */
export async function readLease(host: Asker): Promise<Result<UpgradeLease | undefined, AppError>> {
  const found = await find(host);
  return found.ok ? ok(found.value.lease) : found;
}

/** Takes it, or renews it for its holder, until `seconds` from now. `code`: `lease-held`, or `kubernetes`. */
export async function takeLease(host: Asker, holder: string, seconds: number): Promise<Result<UpgradeLease, AppError>> {
  const nowMs = host.clock.nowMs();
  // Kubernetes takes this time with six decimals only.
  const renewTime = new Date(nowMs).toISOString().replace("Z", "000Z");
  const other = await swap(host, holder, { holderIdentity: holder, leaseDurationSeconds: seconds, renewTime });
  if (!other.ok) return other;
  return other.value === undefined ? ok({ holder, untilMs: nowMs + seconds * 1000 }) : heldBy(other.value);
}

/** Nothing happens to one that somebody else holds. */
export async function releaseLease(host: Asker, holder: string): Promise<Result<void, AppError>> {
  const other = await swap(host, holder, undefined);
  return other.ok ? ok(undefined) : other;
}

export function heldBy({ holder, untilMs }: UpgradeLease): Result<never, AppError> {
  const until = new Date(untilMs).toISOString().replace(/\.\d+/, "");
  return fail("lease-held", `${holder} upgrades this cluster, and holds its Lease until ${until}`, {
    hint: `wait for that; if it was given up and no node is on trial: kubectl delete lease -n ${NAMESPACE} ${NAME}`,
  });
}

/** Writes `spec`, or no holder, unless the Lease has changed since it was read. Gives the other one who holds it. */
async function swap(
  host: Asker,
  holder: string,
  spec: object | undefined,
): Promise<Result<UpgradeLease | undefined, AppError>> {
  for (let tried = 1; ; tried += 1) {
    const found = await find(host);
    if (!found.ok) return found;
    const { resourceVersion, lease } = found.value;
    if (lease === undefined ? spec === undefined : lease.holder !== holder) return ok(lease);
    const ran = await write(host, resourceVersion, spec ?? { holderIdentity: "" });
    if (ran.exitCode === 0) return ok(undefined);
    if (tried === TRIES || !LOST_RACE.test(ran.stderr)) {
      return fail("kubernetes", `the Lease ${NAME} can't be written: ${failureOf(ran)}`);
    }
  }
}

/** The API server refuses to create what is there, and a patch that names another version than the object has. */
function write(host: Asker, resourceVersion: string | undefined, spec: object): Promise<ExecResult> {
  if (resourceVersion === undefined) {
    const metadata = { name: NAME, namespace: NAMESPACE };
    const stdin = JSON.stringify({ apiVersion: "coordination.k8s.io/v1", kind: "Lease", metadata, spec });
    return callK0s(host, ["kubectl", "create", "-f", "-"], { stdin });
  }
  const patch = JSON.stringify({ metadata: { resourceVersion }, spec });
  return callK0s(host, ["kubectl", "patch", "lease", NAME, "-n", NAMESPACE, "--type", "merge", "-p", patch]);
}

async function find(host: Asker): Promise<Result<Found, AppError>> {
  const ran = await callK0s(host, ["kubectl", "get", "lease", NAME, "-n", NAMESPACE, "-o", "json"]);
  if (ran.exitCode !== 0) {
    const isAbsent = ran.stderr.includes(`"${NAME}" not found`);
    return isAbsent ? ok({}) : fail("kubernetes", `the Lease ${NAME} can't be read: ${failureOf(ran)}`);
  }
  const object = parseJson(ran.stdout);
  const resourceVersion = valueAt(object, ["metadata", "resourceVersion"]);
  if (typeof resourceVersion !== "string") return fail("kubernetes", "k0s kubectl get lease printed something else");
  const spec = (key: string): unknown => valueAt(object, ["spec", key]);
  const holder = spec("holderIdentity");
  const untilMs = Date.parse(String(spec("renewTime"))) + Number(spec("leaseDurationSeconds")) * 1000;
  const isHeld = typeof holder === "string" && holder !== "" && untilMs > host.clock.nowMs();
  return ok({ resourceVersion, ...(isHeld ? { lease: { holder, untilMs } } : {}) });
}
