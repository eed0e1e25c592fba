/** Checks that the controller manager and the scheduler run. Without them, the statuses of workloads go stale. */
import type { Document } from "../../config/document.ts";
import { getValueAtPath } from "../../config/path.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { toLeaseNameAndRenewTime } from "./missing.ts";
import { listAllPages } from "./snapshot.ts";

const COMPONENTS = [
  { name: "kube-controller-manager", field: "controllerManager", port: 10_257 },
  { name: "kube-scheduler", field: "scheduler", port: 10_259 },
] as const;

const LEASES_PATH = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases";
/** A leader renews its Lease every two seconds, and another takes over after fifteen. */
const STALE_LEASE_MS = 30_000;
const HEALTH_REQUEST = { timeoutMs: 5_000, maxBytes: 65_536 } as const;

export interface StoppedComponent {
  readonly name: string;
  readonly cause: string;
}

/** The component serves a self-signed certificate on loopback, and the response is only a status. */
async function probeHealthEndpoint(host: Host, port: number): Promise<string | undefined> {
  const response = await host.http({ url: `https://127.0.0.1:${port}/healthz`, isPinned: true, ...HEALTH_REQUEST });
  if (!response.ok) return `not responding: ${response.error.message}`;
  return response.value.status >= 500 ? `its health endpoint responds with status ${response.value.status}` : undefined;
}

/**
 * Creates a function that lists the components that have stopped. k0s elects no leader where there can be only one
 * controller, so `hasLeases` is false there and the components are queried directly.
 */
export function createControlPlaneProbe(
  host: Host,
): (document: Document, hasLeases: boolean) => Promise<Result<readonly StoppedComponent[], AppError>> {
  /** A renewal is noticed as a change, because its time is from another controller's clock. */
  const renewals = new Map<string, { readonly renewTimeMs: number; readonly seenMs: number }>();

  function checkLease(name: string, renewTimeMs: number | undefined): string | undefined {
    if (renewTimeMs === undefined) return "no controller runs it: its Lease does not exist";
    const nowMs = host.clock.monotonicMs();
    if (renewals.get(name)?.renewTimeMs !== renewTimeMs) renewals.set(name, { renewTimeMs, seenMs: nowMs });
    const isStale = nowMs - (renewals.get(name)?.seenMs ?? nowMs) >= STALE_LEASE_MS;
    return isStale ? "no controller runs it: its Lease is not being renewed" : undefined;
  }

  return async (document, hasLeases) => {
    const leases = hasLeases ? await listAllPages(host, LEASES_PATH, toLeaseNameAndRenewTime) : ok([]);
    if (!leases.ok) return leases;
    const stopped: StoppedComponent[] = [];
    for (const { name, field, port } of COMPONENTS) {
      const args = JSON.stringify(getValueAtPath(document.k0s.patch, ["spec", field]) ?? {});
      // With these arguments, the component may have no Lease, or serve its health endpoint at another address.
      if (/leader-elect(?:"|=|-resource)|secure-port|bind-address/.test(args)) continue;
      const renewTimeMs = leases.value.find(([lease]) => lease === name)?.[1];
      const cause = hasLeases ? checkLease(name, renewTimeMs) : await probeHealthEndpoint(host, port);
      if (cause !== undefined) stopped.push({ name, cause });
    }
    return ok(stopped);
  };
}
