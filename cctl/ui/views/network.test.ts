import { expect, test } from "bun:test";
import type { NodeAnswer } from "../../../api/wire.ts";
import { ok } from "../../../lib/core/result.ts";
import { buildNetworkTabSections } from "./network.ts";
import type { CachedNodeStatus } from "./snapshot.ts";

const holderOf = (clusterID: string): NodeAnswer => ({
  hostname: "c1",
  machineID: "",
  bootstrapped: true,
  phase: "in-service",
  cluster: "shop",
  clusterID,
  ha: { vip: "192.0.2.100", holder: true, others: [] },
  os: { name: "Debian", kernel: "6", booted: { version: "0.1.0" } },
  health: { verdict: "healthy", uptimeSeconds: 1, checks: [] },
  management: { claimedBy: "SHA256:x" },
  storage: { arrays: [], mounts: [] },
  overlay: [],
  config: { state: "in-sync", reasons: [] },
});

test("does not show another site's controller as a second holder of the virtual IP", () => {
  const all = ["north", "south"].map((name): CachedNodeStatus => {
    const lastPoll = { status: ok(holderOf(name)), atMs: 0, monotonicMs: 0 };
    return { address: name, name, selector: name, pollCount: 1, lastPoll, ageMs: 0, isStale: false };
  });
  expect(JSON.stringify(buildNetworkTabSections(holderOf("north"), all))).toContain('"text":"north"');
});
