/**
 * A cluster whose controllers were given a load balancer on each node while it ran: k0s on this node has none until it is
 * started again. Looked for once a minute and told, never done: docs/adr/0408-node-local-balancer.md.
 */
import { lacksBalancer } from "../../k0s/ask-balancer.ts";
import type { K0sUnit } from "../../k0s/paths.ts";
import type { Trouble } from "../node/trouble.ts";
import { remembered, tell, type Watcher, watcher, type WatchPorts } from "../node/watch-loop.ts";

export interface BalancerWatch extends WatchPorts<"baseline"> {
  /** Absent while it has no kubelet in service. */
  readonly node: () => { readonly unit: K0sUnit } | undefined;
}

export interface BalancerWatcher extends Watcher {
  readonly troubles: () => readonly Trouble[];
}

const POLL_MS = 60_000;

function describe(unit: K0sUnit): string {
  const how = unit === "k0scontroller" ? ", one controller after another" : "";
  return `k0s was started before its cluster had a load balancer on each node, and this one has none: logs, webhooks and Services may fail here; restart it with \`cctl restart NODE ${unit}\`${how}`;
}

export function balancerWatcher(watch: BalancerWatch): BalancerWatcher {
  const { host, state, node } = watch;
  /** The unit that is to be restarted, once two looks agree. */
  const memory = remembered<{ readonly unit?: K0sUnit }>(watch, {});
  let before: boolean | undefined;

  async function look(): Promise<void> {
    const baseline = state.baseline.get();
    const unit = node()?.unit;
    const now =
      baseline === undefined || unit === undefined ? undefined : await lacksBalancer(host, baseline.k0sVersion);
    if (now === undefined || unit === undefined) return;
    const isSure = now === before;
    before = now;
    // k0s that is starting has none for a moment.
    if ((now && !isSure) || now === (memory.value.unit !== undefined)) return;
    memory.value = now ? { unit } : {};
    if (now) {
      tell(watch, { kind: "balancer", severity: "warning", message: describe(unit) });
    }
  }

  return {
    troubles: () =>
      memory.value.unit === undefined ? [] : [{ name: "load balancer", message: describe(memory.value.unit) }],
    ...watcher(watch, { look, memory, pollMs: POLL_MS, failure: "the load balancer could not be watched" }),
  };
}
