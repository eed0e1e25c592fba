/** The status of a healthy node as the web UI caches it, for the tests of its views. */
import type { NodeAnswer } from "../../api/wire.ts";
import type { CachedNodeStatus, NodePollResult } from "../../cctl/ui/views/snapshot.ts";
import { ok } from "../../lib/core/result.ts";

export const healthyNode: NodeAnswer = {
  hostname: "n1",
  machineID: "",
  macAddresses: [],
  certificates: [],
  bootstrapped: true,
  phase: "in-service",
  os: { name: "Debian", kernel: "6", booted: { version: "0.1.0" } },
  health: { verdict: "healthy", uptimeSeconds: 1, checks: [] },
  management: { claimedBy: "SHA256:x" },
  storage: { arrays: [], mounts: [] },
  overlay: [],
  config: { state: "in-sync", reasons: [] },
};

export function cachedNode(lastPoll: Partial<NodePollResult>, name = "n1"): CachedNodeStatus {
  const pollResult = { status: ok(healthyNode), atMs: 0, monotonicMs: 0, ...lastPoll };
  return { address: name, name, selector: name, pollCount: 1, lastPoll: pollResult, ageMs: 1_000, isStale: false };
}
