/**
 * Reports a node-local load balancer that reaches no controller. The balancer learns new addresses only through itself,
 * so it is stranded when all controllers it knows are gone, as after a restore onto a new machine. On startup k0s also
 * queries the cluster's endpoint, so the watch restarts k0s once the endpoint lists a new controller that responds.
 */
import { probeNodeLocalLb, readNodeLocalLbBackends, fetchControllerEndpoints } from "../../k0s/balancer.ts";
import type { K0sUnitName } from "../../k0s/paths.ts";
import { k0sServiceName } from "../../k0s/service/control.ts";
import { isEndpointResponding } from "../../provision/first-boot/probe-network.ts";
import type { HealthProblem } from "../node/health-problem.ts";
import {
  createWatcherStateStore,
  recordWatcherEvents,
  type Watcher,
  createWatcher,
  type WatcherDependencies,
} from "../node/watch-loop.ts";

export interface BalancerReachabilityDependencies extends WatcherDependencies<"baseline" | "operations"> {
  /** Returns undefined unless the node is in service with a kubelet. */
  readonly node: () => { readonly unit: K0sUnitName } | undefined;
}

export interface BalancerReachabilityWatcher extends Watcher {
  readonly healthProblems: () => readonly HealthProblem[];
  /** Probes the balancer now, and wakes the watch if that fails. */
  readonly isDown: () => Promise<boolean>;
}

interface Memory {
  /** The problem that was reported. */
  readonly message?: string;
  /** The controllers for which k0s was restarted, so that a restart that did not help is not repeated. */
  readonly restartedFor?: string;
}

const POLL_MS = 30_000;
const FAILING_POLL_MS = 5_000;
/** The balancer is a pod, which needs some time after k0s has started. */
const GRACE_MS = 60_000;

export function createBalancerReachabilityWatcher(
  watch: BalancerReachabilityDependencies,
): BalancerReachabilityWatcher {
  const { host, state } = watch;
  const memory = createWatcherStateStore<Memory>(watch, {});
  let failingSinceMs: number | undefined;

  async function restartIfStranded(unit: K0sUnitName, targets: readonly string[]): Promise<void> {
    const published = await fetchControllerEndpoints(host, state.baseline.get()?.k0sVersion ?? "");
    const restartedFor = published.join(", ");
    if (restartedFor === memory.value.restartedFor || published.some((each) => targets.includes(each))) return;
    // Restored data lists the pre-restore controllers until the new leader rewrites it.
    const reachable = await Promise.all(published.map((each) => isEndpointResponding(host, each)));
    if (!reachable.includes(true) || state.operations.running() !== undefined) return;
    memory.value = { ...memory.value, restartedFor };
    await memory.save();
    const message = `restarting ${unit}: the node-local load balancer knows only ${targets.join(", ")}, but the controllers are now at ${restartedFor}`;
    recordWatcherEvents(watch, { kind: "balancer", severity: "warning", message });
    const restarted = await host.systemd.restart(k0sServiceName(unit));
    if (!restarted.ok) watch.emit(`failed to restart ${unit}: ${restarted.error.message}`);
  }

  async function poll(): Promise<void> {
    const unit = watch.node()?.unit;
    const probed = unit === undefined ? undefined : await probeNodeLocalLb(host);
    if (unit === undefined || probed === undefined || probed.ok) {
      if (probed?.ok === true && Object.keys(memory.value).length > 0) {
        recordWatcherEvents(watch, {
          kind: "balancer",
          severity: "info",
          message: "the node-local load balancer can reach a controller again",
        });
      }
      // k0s has no balancer while it restarts, which proves nothing yet.
      const { restartedFor } = memory.value;
      memory.value = probed === undefined && restartedFor !== undefined ? { restartedFor } : {};
      failingSinceMs = undefined;
      return;
    }
    const nowMs = host.clock.monotonicMs();
    failingSinceMs ??= nowMs;
    const targets = await readNodeLocalLbBackends(host);
    if (memory.value.message === undefined && nowMs - failingSinceMs >= GRACE_MS) {
      const known = targets.length === 0 ? "" : ` at ${targets.join(", ")}`;
      const message = `the node-local load balancer cannot reach any controller${known} (${probed.error.message}); check the controllers and this node's nllb-* pod; \`cctl restart NODE ${unit}\` makes k0s reload the controller addresses`;
      memory.value = { ...memory.value, message };
      recordWatcherEvents(watch, { kind: "balancer", severity: "error", message });
    }
    if (targets.length > 0) await restartIfStranded(unit, targets);
  }

  const loop = createWatcher(watch, {
    poll,
    memory,
    pollMs: () => (failingSinceMs === undefined ? POLL_MS : FAILING_POLL_MS),
    isSlow: true,
    failure: "failed to probe the node-local load balancer",
  });
  return {
    ...loop,
    healthProblems: () =>
      memory.value.message === undefined ? [] : [{ name: "load balancer", message: memory.value.message }],
    async isDown() {
      const isDown = (await probeNodeLocalLb(host))?.ok === false;
      if (isDown && failingSinceMs === undefined) loop.wake();
      return isDown;
    },
  };
}
