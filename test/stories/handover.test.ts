/** Tests handing the CNI over from the bootstrap manifest to GitOps with cctl, on one controller and on three. */
import { afterEach, beforeEach, describe, expect, setDefaultTimeout, test } from "bun:test";
import type { NodeAnswer } from "../../api/wire.ts";
import { ok } from "../../lib/core/result.ts";
import { type FakeHost, fakeHost } from "../support/fake-host.ts";
import { type CctlResult, type CctlRunOptions, runCctl } from "../support/run-cctl.ts";
import { type StoryNode, startStoryNode } from "./story-node.ts";

const documentText = (name: string, role: string, mode = "manual"): string => `role: ${role}
node: { name: ${name} }
cluster: { name: shop, endpoint: api.example.com }
network:
  cni: custom
  handover: { mode: ${mode}, stack: cni }
manifests:
  - name: cni
    files: [{ name: a.yaml, content: "{apiVersion: v1, kind: Namespace, metadata: {name: a}}" }]
`;
const FILE = "/var/lib/k0s/manifests/cni/a.yaml";
const KEPT = "/var/lib/k0s/handed-over/cni/a.yaml";

// Each node uses TLS, and virtual machines may be running on the same host.
setDefaultTimeout(60_000);

let nodes: readonly StoryNode[];
let operator: FakeHost;
let leader: string;
/** The node names in the order in which k0s was restarted. */
let started: string[];

const cctl = (line: string, options: CctlRunOptions = {}): Promise<CctlResult> =>
  runCctl(operator, line.split(" "), options);
const handedOver = (): boolean[] =>
  nodes.map(({ machine }) => machine.text(FILE) === undefined && machine.text(KEPT) !== undefined);
const phases = (): (string | undefined)[] => nodes.map(({ state }) => state.operations.list()[0]?.phase);

async function startNodes(names: readonly string[], role: string, mode?: string): Promise<void> {
  nodes = await Promise.all(names.map(() => startStoryNode()));
  for (const [index, name] of names.entries()) {
    const node = nodes[index];
    if (node === undefined) throw new Error("no node");
    await cctl(`enroll ${node.address} --code ${node.code()} --fingerprint ${node.fingerprint} --name ${name}`);
    node.bootstrap(documentText(name, role, mode));
    Object.defineProperty(node.k0s, "controlPlane", { get: () => ({ members: names, leader }) });
    const unit = node.machine.unitTable.get("k0scontroller.service");
    if (unit !== undefined) {
      unit.onStart = () => {
        started.push(name);
        return ok(undefined);
      };
    }
  }
}

beforeEach(async () => {
  operator = fakeHost({ nowMs: Date.now() });
  leader = "n2";
  started = [];
  await cctl("pki init");
});
afterEach(() => Promise.all(nodes.map((node) => node.close())));

describe("one controller", () => {
  test("a dry run changes nothing, a confirmed handover succeeds, and repeating it does nothing", async () => {
    await startNodes(["n1"], "single");
    const dry = await cctl("handover n1 --dry-run");
    expect([dry.status, handedOver()]).toEqual([0, [false]]);
    expect(dry.out).toContain("will stop k0scontroller, move the files of cni to /var/lib/k0s/handed-over/cni");

    expect((await cctl("handover n1")).status).toBe(1);
    expect((await cctl("handover n1", { answers: ["n"] })).status).toBe(1);
    expect([handedOver(), nodes[0]?.state.operations.list()]).toEqual([[false], []]);

    const result = await cctl("handover n1", { answers: ["y"] });
    expect([result.status, handedOver(), phases()]).toEqual([0, [true], ["succeeded"]]);
    expect(result.out).toContain("handed over\n");

    const again = await cctl("handover n1 --yes");
    expect([again.status, started]).toEqual([0, ["n1"]]);
    expect(again.out).toContain("cni was already handed over; its files are kept in /var/lib/k0s/handed-over/cni");
    expect((await cctl("diff n1")).out).toBe("in-sync\n");
    const status = JSON.parse((await cctl("status n1 --output json")).out) as NodeAnswer;
    expect(status.handover).toMatchObject({
      status: "True",
      reason: "HandedOver",
      stack: "cni",
      keptAt: "/var/lib/k0s/handed-over/cni",
    });
    expect(status.handover?.warning).toBeUndefined();
  });

  test("refuses when handover is disabled, and explains how to enable it", async () => {
    await startNodes(["n1"], "single", "disabled");
    const result = await cctl("handover n1 --yes");
    expect(result.status).toBe(1);
    expect(result.err).toContain(
      "network.handover.mode is disabled; first apply a document that sets it to manual or automatic",
    );
  });
});

describe("three controllers", () => {
  const NAMES = ["n1", "n2", "n3"] as const;

  test("hands over one at a time with the leader last, waiting for each k0s to come up", async () => {
    await startNodes(NAMES, "controller");
    const result = await cctl("handover n1 n2 n3", { answers: ["y"] });
    expect(result.err).toContain("Stop managing the CNI on n1, then n3, then n2? [y/N] y\n");
    expect([result.status, started, handedOver()]).toEqual([0, ["n1", "n3", "n2"], [true, true, true]]);
    expect(phases()).toEqual(["succeeded", "succeeded", "succeeded"]);
  });

  test("names a controller that was left out, and stops nothing", async () => {
    await startNodes(NAMES, "controller");
    const result = await cctl("handover n1 n2 --yes");
    expect([result.status, started]).toEqual([1, []]);
    expect(result.err).toContain("all controllers of the cluster must be listed, but n3 is missing");
    expect((await cctl("handover n1 --yes")).status).toBe(1);
    expect(started).toEqual([]);
  });

  test("puts the new leader last if the leader changes midway", async () => {
    await startNodes(NAMES, "controller");
    leader = "n3";
    const unit = nodes[0]?.machine.unitTable.get("k0scontroller.service");
    if (unit === undefined) throw new Error("no unit");
    unit.onStart = () => {
      started.push("n1");
      leader = "n2";
      return ok(undefined);
    };
    expect((await cctl("handover n1 n2 n3 --yes")).status).toBe(0);
    expect(started).toEqual(["n1", "n3", "n2"]);
  });

  test("rolls back a controller that fails, leaves the rest untouched, reports each, and resumes on a rerun", async () => {
    await startNodes(NAMES, "controller");
    const failing = nodes[2];
    if (failing === undefined) throw new Error("no node");
    failing.k0s.slowness = Number.POSITIVE_INFINITY;
    const result = await cctl("handover n1 n2 n3 --yes");
    expect([result.status, handedOver()]).toEqual([1, [true, false, false]]);
    expect(result.err).toMatch(/n1 .*: handed over[\s\S]*n3 .*failed and was rolled back[\s\S]*n2 .*: unchanged/);
    failing.k0s.slowness = 0;
    expect((await cctl("handover n1 n2 n3 --yes")).status).toBe(0);
    expect(handedOver()).toEqual([true, true, true]);
    expect(started.filter((name) => name === "n1")).toHaveLength(1);
  });
});

test("refuses controllers of different clusters whose members have the same names", async () => {
  await startNodes(["n1", "n2"], "controller");
  for (const { machine, address } of nodes) machine.put("/var/lib/k0s/pki/ca.crt", `the CA of ${address}`);
  expect((await cctl("handover n1 n2 --yes")).err).toContain("is not a member of the same cluster as n1");
  expect(handedOver()).toEqual([false, false]);
});
