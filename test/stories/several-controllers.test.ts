/** Tests applying cluster-wide settings to three controllers of one cluster. */
import { afterEach, beforeEach, describe, expect, setDefaultTimeout, test } from "bun:test";
import { ok } from "../../lib/core/result.ts";
import { CLUSTER_CA_KEY_PATH } from "../../supervisor/status/cluster-digest.ts";
import { type FakeHost, fakeHost } from "../support/fake-host.ts";
import { type CctlResult, type CctlRunOptions, runCctl } from "../support/run-cctl.ts";
import { type StoryNode, startStoryNode } from "./story-node.ts";

const NAMES = ["n1", "n2", "n3"] as const;
const documentText = (name: string, more = ""): string => `role: controller
node: { name: ${name} }
cluster: { name: shop, endpoint: api.example.com }
${more}`;
const ADDON = `addons:
  - name: ingress
    chart: oci://r.example.com/ingress
    version: 1.2.3
`;

// Three nodes each use TLS, and virtual machines may be running on the same host.
setDefaultTimeout(60_000);

let nodes: readonly StoryNode[];
let operator: FakeHost;
/** The k0s restarts in order, each with whether all nodes had the new files by then. */
let restarts: { readonly name: string; readonly isWrittenEverywhere: boolean }[];
let leader: string;

const cctl = (line: string, options: CctlRunOptions = {}): Promise<CctlResult> =>
  runCctl(operator, line.split(" "), options);
const config = (node: StoryNode): string => node.machine.text("/etc/k0s/k0s.yaml") ?? "";
const hasIngress = (): boolean[] => nodes.map((node) => config(node).includes("ingress"));
const phases = (): (string | undefined)[] => nodes.map(({ state }) => state.operations.list()[0]?.phase);

function nodeAt(index: number): StoryNode {
  const node = nodes[index];
  if (node === undefined) throw new Error(`no node ${index}`);
  return node;
}

beforeEach(async () => {
  operator = fakeHost({ nowMs: Date.now() });
  restarts = [];
  leader = "n2";
  await cctl("pki init");
  nodes = await Promise.all(NAMES.map(() => startStoryNode()));
  for (const [index, name] of NAMES.entries()) {
    const node = nodeAt(index);
    await cctl(`enroll ${node.address} --code ${node.code()} --fingerprint ${node.fingerprint} --name ${name}`);
    node.bootstrap(documentText(name));
    node.machine.put(CLUSTER_CA_KEY_PATH, "the key of their CA");
    Object.defineProperty(node.k0s, "controlPlane", { get: () => ({ members: NAMES, leader }) });
    const unit = node.machine.unitTable.get("k0scontroller.service");
    if (unit === undefined) throw new Error("no unit");
    unit.onStart = () => {
      restarts.push({ name, isWrittenEverywhere: hasIngress().every(Boolean) });
      return ok(undefined);
    };
  }
  operator.put("site.yaml", documentText("n1", ADDON));
});

afterEach(async () => {
  for (const { state, machine } of nodes) {
    expect(state.operations.running()).toBeUndefined();
    expect(machine.text("/etc/corium/config.yaml")).toBe(state.baseline.get()?.document.text ?? "");
  }
  await Promise.all(nodes.map((node) => node.close()));
});

describe("cctl apply N1 N2 N3", () => {
  test("shows one plan, prompts once, writes everywhere before the first restart, and restarts the leader last", async () => {
    const result = await cctl("apply n1 n2 n3 --file site.yaml", { answers: ["y"] });
    expect(result.status).toBe(0);
    expect(result.out.match(/^plan for /gm)).toHaveLength(1);
    expect(result.out).toContain(
      "the files are written on all nodes, then applied one node at a time: n1, n3, n2 (leader)\n",
    );
    expect(result.err).toContain("Apply this to n1, n3, n2? [y/N] y\n");
    expect(restarts).toEqual([
      { name: "n1", isWrittenEverywhere: true },
      { name: "n3", isWrittenEverywhere: true },
      { name: "n2", isWrittenEverywhere: true },
    ]);
    expect(phases()).toEqual(["succeeded", "succeeded", "succeeded"]);
    // Each node has kept its own name and has received the add-on.
    expect(nodes.map(({ state }) => state.baseline.get()?.document.text)).toEqual(
      NAMES.map((name) => documentText(name, ADDON)),
    );

    const again = await cctl("apply n1 n2 n3 --file site.yaml --yes");
    expect([again.status, restarts.length]).toEqual([0, 3]);
    expect(again.out).toContain("unchanged, nothing to do");
    expect((await cctl("status n1 n2 n3 --check")).status).toBe(0);
  });

  test("restarts the new leader last after an election midway", async () => {
    const unit = nodeAt(0).machine.unitTable.get("k0scontroller.service");
    const before = unit?.onStart;
    if (unit === undefined || before === undefined) throw new Error("no unit");
    unit.onStart = (fake) => {
      leader = "n3";
      return before(fake);
    };
    await cctl("apply n1 n2 n3 --file site.yaml --yes");
    expect(restarts.map(({ name }) => name)).toEqual(["n1", "n2", "n3"]);
  });

  test("fails if helm cannot release an add-on, after every controller has the document", async () => {
    operator.put(
      "site.yaml",
      documentText("n1", 'addons: [{name: web, chart: "oci://r.example.com/web", version: 0.9.9}]\n'),
    );
    for (const { k0s } of nodes) k0s.badChart = "web";
    const result = await cctl("apply n1 n2 n3 --file site.yaml --yes");
    expect(result.err).toContain(
      "the document was applied on all controllers, but Helm failed to install or upgrade an add-on",
    );
    expect(result.err).toContain("chart web failed: can't locate chart");
    expect(result.status).toBe(1);
    expect(nodes.filter(({ state }) => state.baseline.get()?.document.text.includes("0.9.9"))).toHaveLength(3);
  });

  test("keeps manifests that the cluster rejects on all nodes, and names the rejected object", async () => {
    const content = "{apiVersion: example.org/v1, kind: Widget, metadata: {name: w, namespace: a}}";
    operator.put(
      "site.yaml",
      documentText("n1", `manifests: [{name: site, files: [{name: a.yaml, content: "${content}"}]}]\n`),
    );
    const error = String.raw`mapping error: no matches for kind \"Widget\" in version \"example.org/v1\"`;
    const MESSAGE = `level=error msg="Failed to apply manifests" component=applier-site error="${error}"`;
    const { machine, k0s } = nodeAt(1);
    machine.programs.set("journalctl", (_, { clock }) =>
      JSON.stringify({ MESSAGE, __REALTIME_TIMESTAMP: String((clock.nowMs() + 1) * 1000) }),
    );
    const missing = { exitCode: 1, stderr: 'error: no matches for kind "Widget" in version "example.org/v1"\n' };
    k0s.on("kubectl get -f", missing);
    const result = await cctl("apply n1 n2 n3 --file site.yaml --yes");
    expect(result.status).toBe(1);
    expect(result.err).toContain(
      "the document was applied on all controllers, but some of its manifests were not applied to the cluster",
    );
    expect(result.err).toContain("Widget/a/w (the cluster has no kind Widget");
    expect(nodes.map(({ state }) => state.baseline.get()?.document.text.includes("Widget"))).toEqual([
      true,
      true,
      true,
    ]);
    expect(phases()).toEqual(["succeeded", "failed", "succeeded"]);
  });

  test("changes no node if one refuses", async () => {
    nodeAt(2).bootstrap(
      documentText("n3", "addons: [{name: own, chart: 'oci://r.example.com/own', version: 1.2.3}]\n"),
    );
    const result = await cctl("apply n1 n2 n3 --file site.yaml --yes");
    expect([result.status, hasIngress(), restarts]).toEqual([1, [false, false, false], []]);
    expect(result.err).toContain("refused by n3");
    expect(result.err).toContain("nothing was changed on any node");
    expect(result.err).toContain("own");
    expect(phases().map((phase) => phase === undefined)).toEqual([true, true, true]);
  });

  test("changes nothing without confirmation or in a dry run", async () => {
    expect((await cctl("apply n1 n2 n3 --file site.yaml", { answers: ["n"] })).status).toBe(1);
    expect((await cctl("apply n1 n2 n3 --file site.yaml --dry-run")).status).toBe(0);
    expect((await cctl("apply n1 n2 n3 --previous --yes")).status).toBe(2);
    expect([hasIngress(), phases()]).toEqual([
      [false, false, false],
      [undefined, undefined, undefined],
    ]);
  });

  test("a cluster-wide change on one controller is refused with a hint to name them all", async () => {
    const result = await cctl("apply n1 --file site.yaml --yes");
    expect([result.status, hasIngress()]).toEqual([1, [false, false, false]]);
    expect(result.err).toContain("one of several controllers (n1, n2, n3)");
    expect(result.err).toContain("cctl apply N1 N2 N3 --file FILE");
  });

  test("names a controller that was left out, and changes nothing", async () => {
    const result = await cctl("apply n1 n2 --file site.yaml --yes");
    expect([result.status, hasIngress()]).toEqual([1, [false, false, false]]);
    expect(result.err).toContain("all controllers of the cluster must be listed, but n3 is missing");
  });

  test("refuses a file for another cluster", async () => {
    operator.put("other.yaml", documentText("n1", ADDON).replace("shop", "ship"));
    const result = await cctl("apply n1 n2 n3 --file other.yaml --yes");
    expect([result.status, result.err]).toEqual([
      1,
      "cctl: the document is for cluster ship, but the nodes belong to cluster shop\n",
    ]);
  });

  test("stops at a failing node, and reports each node's state and how to continue", async () => {
    nodeAt(2).k0s.poison = "ingress";
    const result = await cctl("apply n1 n2 n3 --file site.yaml --yes");
    expect(result.status).toBe(1);
    expect(hasIngress()).toEqual([true, false, false]);
    // The leader was never restarted. The failed node was restarted again with its old files.
    expect(restarts.map(({ name }) => name)).toEqual(["n1", "n3", "n3"]);
    expect(result.err).toContain(
      "n3 did not come back up with the change; the remaining controllers were not restarted".replace(
        "n3",
        "n3 (" + nodeAt(2).address + ")",
      ),
    );
    const line = (index: number, stateText: string): string =>
      `  ${NAMES[index]} (${nodeAt(index).address}): ${stateText}\n`;
    expect(result.err).toContain(line(0, "applied"));
    expect(result.err).toContain(line(2, "failed and was rolled back"));
    expect(result.err).toContain(line(1, "rolled back; k0s was not restarted"));
    expect(result.err).toContain("fix the file, then run the same command again");
    expect(phases()).toEqual(["succeeded", "cancelled", "rolled-back"]);

    const status = await cctl("status n1 n2 n3 --check");
    expect(status.status).toBe(5);
    expect(status.out).toContain("have different cluster-wide settings (matching groups: n1; n2, n3)");

    delete nodeAt(2).k0s.poison;
    restarts = [];
    expect((await cctl("apply n1 n2 n3 --file site.yaml --yes")).status).toBe(0);
    expect(restarts.map(({ name }) => name)).toEqual(["n3", "n2"]);
    expect((await cctl("status n1 n2 n3 --check")).status).toBe(0);
  });

  test("restarts no k0s and rolls back the others if one node cannot write", async () => {
    const busy = nodeAt(1).state.operations.begin({
      kind: "reboot",
      requester: { kind: "local" },
      version: "1",
      atMs: 1,
    });
    if (!busy.ok) throw new Error("busy");
    const result = await cctl("apply n1 n2 n3 --file site.yaml --yes");
    expect([result.status, hasIngress(), restarts]).toEqual([1, [false, false, false], []]);
    expect(result.err).toContain(
      `failed to write the change on n2 (${nodeAt(1).address}), so k0s was not restarted on any node`,
    );
    expect(phases()).toEqual(["cancelled", "running", "cancelled"]);
    nodeAt(1).state.operations.end(busy.value.id, { phase: "succeeded" }, 2);
  });

  test("`cctl cancel` restores a node's files if cctl died after writing them", async () => {
    const json = { blocks: ADDON, coordinated: true };
    expect((await cctl("cancel n1 --yes")).status).toBe(1);
    const applyStatus = await stageOnFirstNode(json);
    expect(applyStatus).toBe("written");
    expect(hasIngress()).toEqual([true, false, false]);
    const blocked = await cctl("apply n1 n2 n3 --file site.yaml --yes");
    expect(blocked.err).toContain("confirm or cancel it first");
    expect((await cctl("cancel n1 --yes")).status).toBe(0);
    expect([hasIngress(), restarts, phases()[0]]).toEqual([[false, false, false], [], "cancelled"]);
  });
});

/** Sends n1 the write request of a cctl that then dies, and returns the response status. */
async function stageOnFirstNode(body: { readonly blocks: string; readonly coordinated: boolean }): Promise<string> {
  const { services } = nodeAt(0);
  const document = `${documentText("n1")}${body.blocks}`;
  const requester = {
    kind: "operator",
    name: "ann",
    role: "admin",
    fingerprint: "SHA256:a",
    address: "192.0.2.1",
  } as const;
  const outcome = await services.apply.apply({
    text: document,
    acknowledgesPatch: false,
    isDryRun: false,
    isCoordinated: true,
    requester,
  });
  return outcome.kind === "answer" ? outcome.answer.status : outcome.body.error;
}
