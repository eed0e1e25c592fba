/**
 * Watches for a missing node-local load balancer. If the cluster enables these balancers while k0s is running, this
 * node has none until k0s restarts. The watch checks once a minute and reports this, but never restarts k0s:
 * docs/adr/0408-node-local-balancer.md.
 */
import { isNodeLocalLbMissing } from "../../k0s/balancer.ts";
import type { K0sUnitName } from "../../k0s/paths.ts";
import type { HealthProblem } from "../node/health-problem.ts";
import {
  createWatcherStateStore,
  recordWatcherEvents,
  type Watcher,
  createWatcher,
  type WatcherDependencies,
} from "../node/watch-loop.ts";

export interface MissingBalancerWatchDependencies extends WatcherDependencies<"baseline"> {
  /** Returns undefined unless the node is in service with a kubelet. */
  readonly node: () => { readonly unit: K0sUnitName } | undefined;
}

export interface MissingBalancerWatcher extends Watcher {
  readonly healthProblems: () => readonly HealthProblem[];
}

const POLL_MS = 60_000;

function describeMissingBalancer(unit: K0sUnitName): string {
  const ordering = unit === "k0scontroller" ? ", one controller at a time" : "";
  return `this node has no node-local load balancer because k0s started before the cluster enabled it: logs, webhooks and Services may fail here; restart k0s with \`cctl restart NODE ${unit}\`${ordering}`;
}

export function createMissingBalancerWatcher(watch: MissingBalancerWatchDependencies): MissingBalancerWatcher {
  const { host, state, node } = watch;
  /** Holds the unit that needs a restart, once two consecutive polls agree. */
  const memory = createWatcherStateStore<{ readonly unit?: K0sUnitName }>(watch, {});
  let wasMissing: boolean | undefined;

  async function poll(): Promise<void> {
    const baseline = state.baseline.get();
    const unit = node()?.unit;
    const isMissing =
      baseline === undefined || unit === undefined ? undefined : await isNodeLocalLbMissing(host, baseline.k0sVersion);
    if (isMissing === undefined || unit === undefined) return;
    const isConfirmed = isMissing === wasMissing;
    wasMissing = isMissing;
    // A starting k0s briefly has no balancer.
    if ((isMissing && !isConfirmed) || isMissing === (memory.value.unit !== undefined)) return;
    memory.value = isMissing ? { unit } : {};
    if (isMissing) {
      recordWatcherEvents(watch, { kind: "balancer", severity: "warning", message: describeMissingBalancer(unit) });
    }
  }

  return {
    healthProblems: () =>
      memory.value.unit === undefined
        ? []
        : [{ name: "load balancer", message: describeMissingBalancer(memory.value.unit) }],
    ...createWatcher(watch, {
      poll,
      memory,
      pollMs: POLL_MS,
      failure: "failed to check the node-local load balancer",
    }),
  };
}
