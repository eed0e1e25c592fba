/**
 * Checks once a minute that the cluster still knows this node. A deleted Node is not recreated while the kubelet runs,
 * and a kubelet with an invalid certificate fails forever in a log that nobody reads.
 */
import { askMembership } from "../../k0s/membership/ask.ts";
import type { Membership } from "../../k0s/membership/parse.ts";
import { type kubeletOf, noteSeen, readReadiness, seenOf } from "../node/first-start.ts";
import { remembered, tell, type Watcher, watcher, type WatchPorts } from "../node/watch-loop.ts";
import { type Lost, SAID } from "../status/membership-status.ts";

export interface MembershipWatch extends WatchPorts<"meta" | "bootId"> {
  /** Returns the node's Kubernetes name and k0s unit, or undefined unless it is in service with a kubelet. */
  readonly node: () => ReturnType<typeof kubeletOf>;
}

export interface MembershipWatcher extends Watcher {
  readonly lost: () => Lost;
}

const POLL_MS = 60_000;

/** A reset is needed, because k0s ignores a new token while the kubelet's kubeconfig exists. */
const REJOIN_HINT =
  "`cctl reset NODE`, which keeps the data disks, and a document with a new token (`cctl join-token`) bring it back";

function recoveryHint(membership: Exclude<Membership, "known">, unit: string): string {
  if (membership === "deleted") return `the kubelet registers when it starts: \`cctl restart NODE ${unit}\``;
  return membership === "refused"
    ? REJOIN_HINT
    : `look where its address leads; if the cluster was made anew, ${REJOIN_HINT}`;
}

export function membershipWatcher(watch: MembershipWatch): MembershipWatcher {
  const { host, state } = watch;
  const memory = remembered<Lost>(watch, {});
  let before: Membership | undefined;

  const poll = async (): Promise<void> => {
    const node = watch.node();
    const now = node === undefined ? undefined : await askMembership(host, node.name);
    // A restarting controller or an unplugged cable proves nothing about membership.
    if (node === undefined || now === undefined) return;
    if (now === "known") noteSeen(state, "registered");
    // A Node that never existed was not deleted: its kubelet is still pulling images or waiting for its certificate.
    if (now === "deleted" && seenOf(state) === "no") return;
    if (seenOf(state) !== "ready") await readReadiness(host, state, node.name);
    const isConfirmed = now === before;
    before = now;
    if (!isConfirmed || now === (memory.value.is ?? "known")) return;
    if (now === "known") {
      memory.value = {};
      tell(watch, { kind: "membership", severity: "info", message: "the cluster knows this node again" });
    } else {
      memory.value = { is: now, sinceMs: host.clock.nowMs(), cure: recoveryHint(now, node.unit) };
      const message = `${SAID[now]}; ${memory.value.cure ?? ""}`;
      tell(watch, { kind: "membership", severity: "error", message });
    }
  };

  return {
    lost: () => memory.value,
    ...watcher(watch, { look: poll, memory, pollMs: POLL_MS, failure: "membership could not be watched" }),
  };
}
