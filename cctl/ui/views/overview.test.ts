import { expect, test } from "bun:test";
import { fail } from "../../../lib/core/app-error.ts";
import { ok } from "../../../lib/core/result.ts";
import type { Operation } from "../../../api/records.ts";
import { cachedNode, healthyNode } from "../../../test/support/ui-status.ts";
import type { StyledLine } from "../model.ts";
import type { CachedNodeStatus, NodePollResult, ObservedOperation } from "./snapshot.ts";
import { buildUiOverview } from "./overview.ts";
import { toFailedCheck } from "../../../api/checks/report.ts";

function watching(more: Partial<Operation>, confirmation?: ObservedOperation["confirmation"]): Partial<NodePollResult> {
  const requester = { kind: "local" } as const;
  const base = { id: "op1", kind: "apply", steps: [], requester, version: "", createdAtMs: 0 } as const;
  return {
    watched: { operation: { ...base, phase: "awaiting-confirmation", ...more }, doing: "apply", atMs: 0, confirmation },
  };
}

const rowOf = (lastPoll: Partial<NodePollResult>) => buildUiOverview([cachedNode(lastPoll)], "admin", 0).nodes[0];
const textOf = (line: StyledLine): string => line.map(({ text }) => text).join("");
const faultsOf = (lastPoll: Partial<NodePollResult>) =>
  rowOf(lastPoll)?.faults.map(({ subject, what, hint }) => [subject, textOf(what), textOf(hint)]);

test("shows each fault once, with the node's own hint and name, or else a default next step", () => {
  const checks = [
    toFailedCheck({
      code: "volume-locked",
      subject: "a",
      cause: "locked",
      fix: "unlock it with `cctl luks unlock NODE a`",
    }),
    toFailedCheck({ code: "not-mounted", subject: "/a", cause: "not mounted" }),
    { name: "new kind", code: "new-kind", ok: false, message: "red\u001b[31m" },
  ];
  const health = { ...healthyNode.health, verdict: "degraded", checks } as const;
  const config = { state: "drifted", reasons: ["/a is not mounted"] } as const;
  expect(faultsOf({ status: ok({ ...healthyNode, health, config }) })).toEqual([
    ["volume a", "locked", "unlock it with cctl luks unlock n1 a"],
    ["mount /a", "not mounted", expect.stringContaining("cctl reboot n1")],
    ["new kind", "red\\x1b[31m", expect.stringContaining("cctl logs n1")],
  ]);
});

test("the hint for a stopped k0s names the unit to restart", () => {
  const health = {
    ...healthyNode.health,
    checks: [toFailedCheck({ code: "k0s-stopped", subject: "k0sworker", cause: "not active" })],
  };
  const kubernetes = { version: "v1", service: "k0sworker.service", active: false };
  expect(faultsOf({ status: ok({ ...healthyNode, health, kubernetes }) })?.[0]?.[2]).toEndWith(
    "cctl restart n1 k0sworker",
  );
});

test("a malformed status from one node does not break the other rows", () => {
  const { nodes } = buildUiOverview(
    [cachedNode({ status: ok({ hostname: 7 } as never) }), cachedNode({}, "n2")],
    "admin",
    0,
  );
  expect(nodes.map(({ state }) => state.word)).toEqual(["no status", "healthy"]);
  expect(nodes[0]?.faults[0]?.what).toEqual([{ text: "failed to parse the node's status" }]);
});

test("reports a problem when healthy controllers disagree on cluster settings", () => {
  const nodeNamed = (name: string): CachedNodeStatus =>
    cachedNode(
      { status: ok({ ...healthyNode, hostname: name, config: { ...healthyNode.config, clusterDigest: name } }) },
      name,
    );
  const { verdict, faults } = buildUiOverview([nodeNamed("a"), nodeNamed("b")], "admin", 0);
  expect(verdict.word).toBe("Warning: the controllers of a cluster have different settings.");
  expect(textOf(faults[0]?.hint ?? [])).toBe("cctl apply to all of them together fixes this");
});

test("shows a first boot as in progress, and tells the operator to apply a document to an unconfigured node", () => {
  const blank = { ...healthyNode, phase: "provisioning", config: { state: "unconfigured", reasons: [] } } as const;
  const status = ok({ ...blank, operation: { id: "op1", kind: "bootstrap" } });
  const { verdict } = buildUiOverview([cachedNode({ status, ...watching({ phase: "running" }) })], "admin", 0);
  expect(verdict.word).toBe("Warning: n1 is running an operation.");
  expect(faultsOf({ status: ok(blank) })?.[0]?.[2]).toContain("cctl apply n1");
});

test("offers no Keep button for a change that this certificate cannot confirm", () => {
  const running = (confirmation?: ObservedOperation["confirmation"]) => rowOf(watching({}, confirmation))?.running;
  expect(running({ leftMs: 60_000, needsNewCa: false })).toMatchObject({ leftMs: 59_000, canKeep: true });
  expect(running({ leftMs: 60_000, needsNewCa: true })).toMatchObject({ leftMs: 59_000, canKeep: false });
  expect(running()).toMatchObject({
    canKeep: false,
    canRollBack: true,
  });
});

test("keeps counting down while a change makes the node unreachable, and reports the rollback", () => {
  const cutOff = { ...watching({}, { leftMs: 60_000, needsNewCa: false }), status: fail("unreachable", "silent") };
  expect(rowOf(cutOff)?.running).toMatchObject({ leftMs: 59_000, canKeep: false, canRollBack: false });
  expect(faultsOf(watching({ phase: "rolled-back", failureReason: "the change was not confirmed in time" }))).toEqual([
    [
      "apply rolled-back",
      "the change was not confirmed in time",
      "run cctl operations n1 op1 to see which steps completed",
    ],
  ]);
});

test("shows pending kernel arguments with the command that puts them into effect", () => {
  const running = { version: "0.1.0", digest: "a".repeat(64), k0sVersion: "v1.36.0+k0s.0" };
  const faultsWith = (kernelArgs: { running: string[]; pending?: string[] }) =>
    faultsOf({ status: ok({ ...healthyNode, upgrade: { running, failed: [], snapshots: [], kernelArgs } }) });
  expect(faultsWith({ running: ["a=1"] })).toEqual([]);
  expect(faultsWith({ running: [], pending: ["a=1"] })).toEqual([
    ["kernel arguments pending", "a=1", expect.stringContaining("cctl upgrade n1 --kernel-args")],
  ]);
});

test("a site is healthy only if each of its nodes has a fresh status without faults", () => {
  const site = { key: "a", name: "shop", isPresumed: false };
  const stateWith = (other: CachedNodeStatus) =>
    buildUiOverview(
      [
        { ...cachedNode({}, "n0"), site },
        { ...other, site },
      ],
      "admin",
      0,
    ).sites[0]?.state.word;
  const drifted = ok({ ...healthyNode, config: { state: "drifted", reasons: ["edited"] } } as const);
  expect(stateWith(cachedNode({}))).toBe("healthy");
  expect(stateWith({ ...cachedNode({}), isStale: true })).toBe("1 of 2 loading…");
  expect(stateWith(cachedNode({ status: drifted }))).toBe("1 of 2 needs attention");
});
