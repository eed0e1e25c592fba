/**
 * Asks once a minute whether the cluster still knows this node: a Node that somebody deleted is not made again while the
 * kubelet runs, and a kubelet whose certificate counts no more fails without end in a log that nobody reads.
 */
import { askMembership } from "../../k0s/membership/ask.ts";
import type { Membership } from "../../k0s/membership/parse.ts";
import { type kubeletOf, noteSeen, readReadiness, seenOf } from "../node/first-start.ts";
import { remembered, tell, type Watcher, watcher, type WatchPorts } from "../node/watch-loop.ts";
import { type Lost, SAID } from "../status/membership-status.ts";

export interface MembershipWatch extends WatchPorts<"meta" | "bootId"> {
  /** As Kubernetes calls it; absent while it has no kubelet in service. */
  readonly node: () => ReturnType<typeof kubeletOf>;
}

export interface MembershipWatcher extends Watcher {
  readonly lost: () => Lost;
}

const POLL_MS = 60_000;

/** k0s takes no new token while it has the kubelet's kubeconfig. */
const JOIN_ANEW =
  "`cctl reset NODE`, which keeps the data disks, and a document with a new token (`cctl join-token`) bring it back";

function cureOf(is: Exclude<Membership, "known">, unit: string): string {
  if (is === "deleted") return `the kubelet registers when it starts: \`cctl restart NODE ${unit}\``;
  return is === "refused" ? JOIN_ANEW : `look where its address leads; if the cluster was made anew, ${JOIN_ANEW}`;
}

export function membershipWatcher(watch: MembershipWatch): MembershipWatcher {
  const { host, state } = watch;
  const memory = remembered<Lost>(watch, {});
  let before: Membership | undefined;

  const look = async (): Promise<void> => {
    const node = watch.node();
    const now = node === undefined ? undefined : await askMembership(host, node.name);
    // A controller that restarts, or a cable that was pulled, says nothing about membership.
    if (node === undefined || now === undefined) return;
    if (now === "known") noteSeen(state, "registered");
    // Never seen is not gone: its kubelet still pulls what it needs, or waits for its certificate.
    if (now === "deleted" && seenOf(state) === "no") return;
    if (seenOf(state) !== "ready") await readReadiness(host, state, node.name);
    const isSure = now === before;
    before = now;
    if (!isSure || now === (memory.value.is ?? "known")) return;
    if (now === "known") {
      memory.value = {};
      tell(watch, { kind: "membership", severity: "info", message: "the cluster knows this node again" });
    } else {
      memory.value = { is: now, sinceMs: host.clock.nowMs(), cure: cureOf(now, node.unit) };
      const message = `${SAID[now]}; ${memory.value.cure ?? ""}`;
      tell(watch, { kind: "membership", severity: "error", message });
    }
  };

  return {
    lost: () => memory.value,
    ...watcher(watch, { look, memory, pollMs: POLL_MS, failure: "membership could not be watched" }),
  };
}
