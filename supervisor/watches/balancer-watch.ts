/**
 * A cluster whose controllers were given a load balancer on each node while it ran: k0s on this node has none until it is
 * started again. Looked for once a minute and told, never done: docs/adr/0408-node-local-balancer.md.
 */
import { lacksBalancer } from "../../k0s/ask-balancer.ts";
import type { K0sUnit } from "../../k0s/paths.ts";
import type { Host } from "../../kit/ports.ts";
import type { State } from "../../state/open.ts";
import type { Trouble } from "../status/health.ts";
import { readRemembered } from "./remembered.ts";
import { lookAgainAndAgain } from "./rounds.ts";

export interface BalancerWatch {
  readonly host: Host;
  readonly state: Pick<State, "events" | "baseline">;
  /** Absent while it has no kubelet in service. */
  readonly node: () => { readonly unit: K0sUnit } | undefined;
  /** Of this boot. */
  readonly memoryPath: string;
  readonly say: (line: string) => void;
}

export interface BalancerWatcher {
  readonly troubles: () => readonly Trouble[];
  /** Until the signal. What fails is said and tried again at the next look. */
  watch(signal: AbortSignal): Promise<void>;
}

const POLL_MS = 60_000;

function tell(unit: K0sUnit): string {
  const how = unit === "k0scontroller" ? ", one controller after another" : "";
  return `k0s was started before its cluster had a load balancer on each node, and this one has none: logs, webhooks and Services may fail here; restart it with \`cctl restart NODE ${unit}\`${how}`;
}

export function balancerWatcher({ host, state, node, memoryPath, say }: BalancerWatch): BalancerWatcher {
  /** The unit that is to be restarted, once two looks agree. */
  let late: { readonly unit?: K0sUnit } = {};
  let before: boolean | undefined;

  async function round(): Promise<void> {
    const baseline = state.baseline.get();
    const unit = node()?.unit;
    const now =
      baseline === undefined || unit === undefined ? undefined : await lacksBalancer(host, baseline.k0sVersion);
    if (now === undefined || unit === undefined) return;
    const isSure = now === before;
    before = now;
    // k0s that is starting has none for a moment.
    if ((now && !isSure) || now === (late.unit !== undefined)) return;
    late = now ? { unit } : {};
    if (now) {
      state.events.add({ atMs: host.clock.nowMs(), kind: "balancer", severity: "warning", message: tell(unit) });
    }
    await host.files.write(memoryPath, JSON.stringify(late), { mode: 0o600 });
  }

  return {
    troubles: () => (late.unit === undefined ? [] : [{ name: "load balancer", message: tell(late.unit) }]),
    async watch(signal) {
      late = await readRemembered<typeof late>(host, memoryPath, {});
      await lookAgainAndAgain({ host, say, what: "the load balancer", pollMs: POLL_MS, round }, signal);
    },
  };
}
