import { afterEach, describe, expect, setDefaultTimeout, test } from "bun:test";
import { parseDocument } from "../config/load.ts";
import { k0sInstallArgv } from "../k0s/argv.ts";
import type { RecordedNodeIps } from "../lib/core/addresses.ts";
import { renderNodeConfig } from "../render/node-config.ts";
import type { AppliedConfigBaseline } from "../state/model.ts";
import type { NodeStateStore } from "../state/open.ts";
import { createApplyTestNode, cleanUpApplyTestNodes } from "../test/support/apply-test-node.ts";
import { RENDER_VERSION } from "./render-version.ts";
import { handleApplyRequest } from "./service/serve.ts";
import type { ApplyDependencies } from "./service/model.ts";
import { adoptBaseline, type AdoptDocumentOutcome } from "./adopt.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);
afterEach(cleanUpApplyTestNodes);

const requester = { kind: "local" } as const;
const CONFIG = "/etc/k0s/k0s.yaml";
const PLAIN = "role: single\nnode: {name: n1, labels: {rack: a}}\n";
const HA = `role: controller
cluster: { name: shop, endpoint: 192.0.2.9 }
node: { name: n1 }
ha: { enabled: true, virtualIP: 192.0.2.9/24, interface: eno1, authPass: s3cret-1, unicastPeers: [192.0.2.3] }
`;

interface NodeWithoutBaseline {
  readonly fake: ReturnType<typeof createApplyTestNode>["fake"];
  readonly dependencies: ApplyDependencies;
  readonly state: NodeStateStore;
  readonly adopt: (document: string, isDryRun?: boolean) => Promise<AdoptDocumentOutcome>;
}

/** Creates a node that runs this document but has lost the baseline row in its database. */
function createNodeWithoutBaseline(text: string, addresses: RecordedNodeIps = {}): NodeWithoutBaseline {
  const node = createApplyTestNode(text);
  const { fake } = node;
  const { document } = parseDocument(text, { nowMs: 0 });
  if (document === undefined) throw new Error("not valid");
  for (const { path, content, mode } of renderNodeConfig({ document, hostname: "n1", machineId: "m", addresses })
    .files) {
    fake.put(path, content.replace("<secret:ha.authPass>", "s3cret-1"), { mode });
  }
  const argv = (k0sInstallArgv(document, addresses) ?? []).slice(1).map((each) => each.replaceAll(" ", "\\x20"));
  fake.put("/etc/systemd/system/k0scontroller.service", `[Service]\nExecStart=/usr/bin/k0s ${argv.join(" ")}\n`);
  fake.put("/proc/sys/kernel/hostname", "n1\n");
  fake.put("/etc/machine-id", "m\n");
  fake.drop("/etc/corium/config.yaml");
  let row: AppliedConfigBaseline | undefined;
  const baseline = {
    ...node.state().baseline,
    get: () => row,
    set: (next: AppliedConfigBaseline) => void (row = next),
  };
  const state: NodeStateStore = { ...node.state(), baseline };
  const dependencies = { ...node.dependencies, state };
  return {
    fake,
    dependencies,
    state,
    adopt: (documentText, isDryRun = false) => adoptBaseline(dependencies, { text: documentText, isDryRun, requester }),
  };
}

const listWriteCalls = ({ fake }: NodeWithoutBaseline): readonly string[] =>
  fake.calls.filter((call) => /^files\.(write|remove|rename)|^systemd\.(re)?st/.test(call));

test("records the running document as the baseline in one operation, writes only config.yaml and restarts nothing", async () => {
  const node = createNodeWithoutBaseline(PLAIN);
  expect(await node.adopt(PLAIN, true)).toMatchObject({ answer: { status: "planned" } });
  expect([listWriteCalls(node), node.state.operations.list(), node.state.baseline.get()]).toEqual([[], [], undefined]);
  expect(await node.adopt(PLAIN)).toMatchObject({ answer: { status: "adopted", operation: expect.any(String) } });
  expect(listWriteCalls(node)).toEqual(["files.write /etc/corium/config.yaml"]);
  expect(node.state.operations.list()).toMatchObject([{ kind: "baseline-adopt", phase: "succeeded", requester }]);
  const baseline = node.state.baseline.get();
  expect(baseline).toMatchObject({ hostname: "n1", machineId: "m", renderVersion: RENDER_VERSION, addresses: {} });
  expect(baseline?.document.text).toBe(PLAIN);
  expect(Object.keys(baseline?.rendered ?? {})).toContain(CONFIG);
  // After the adoption the node behaves like any other.
  const apply = { text: PLAIN, acknowledgesPatch: false, isDryRun: false, requester };
  expect(await handleApplyRequest(node.dependencies, apply)).toMatchObject({ answer: { status: "unchanged" } });
});

test("adopts a node that was installed without Autopilot, and records that", async () => {
  const node = createNodeWithoutBaseline(PLAIN);
  const unit = "/etc/systemd/system/k0scontroller.service";
  for (const path of [unit, `${unit}.d/60-corium-kubelet.conf`])
    node.fake.put(path, (node.fake.text(path) ?? "").replace("update-prober", "autopilot,update-prober"));
  expect(await node.adopt(PLAIN)).toMatchObject({ answer: { status: "adopted" } });
  expect(node.state.baseline.get()?.isAutopilotOff).toBe(true);
});

test("adopts an upgraded node with the settings that it had inherited", async () => {
  const off =
    "kubernetes: {encryptSecrets: false, audit: false, podSecurity: {level: privileged}}\nfirewall: {enabled: false}\n";
  const node = createNodeWithoutBaseline(`${PLAIN}${off}cluster: {kubeletDirectory: /var/lib/k0s/kubelet}\n`);
  expect(await node.adopt(PLAIN)).toMatchObject({ answer: { status: "adopted" } });
  expect(node.state.baseline.inherited()).toMatchObject({ "kubernetes.audit": false });
});

test("refuses an operator's document that turns off the API they are using", async () => {
  const node = createNodeWithoutBaseline(PLAIN);
  const operator = { kind: "operator", name: "ann", role: "admin", fingerprint: "f", address: "192.0.2.7" } as const;
  const adoptAsOperator = (isDryRun: boolean, document = `${PLAIN}api: { enabled: false }\n`) =>
    adoptBaseline(node.dependencies, { text: document, isDryRun, requester: operator });
  for (const isDryRun of [true, false])
    expect(await adoptAsOperator(isDryRun)).toMatchObject({
      kind: "refused",
      status: 409,
      body: { reason: "closes-api" },
    });
  expect([listWriteCalls(node), node.state.baseline.get()]).toEqual([[], undefined]);
  expect(await adoptAsOperator(false, PLAIN)).toMatchObject({ answer: { status: "adopted" } });
});

test("reads the addresses that the node was bootstrapped with from its files", async () => {
  const addresses = {
    apiAddress: "192.0.2.2",
    peerAddress: "192.0.2.2",
    nodeIp: "192.0.2.2",
    unicastSourceIp: "192.0.2.2",
  };
  const node = createNodeWithoutBaseline(HA, addresses);
  expect(await node.adopt(HA)).toMatchObject({ answer: { status: "adopted" } });
  expect(node.state.baseline.get()?.addresses).toEqual(addresses);
  expect(Object.keys(node.state.baseline.get()?.secretFingerprints ?? {})).toEqual(["ha.authPass"]);
});

test("reads both addresses of a dual-stack node from its unit", async () => {
  const text = `role: controller+worker
k0s: { patch: { spec: { network: { dualStack: { enabled: true } } } } }
`;
  const addresses = { apiAddress: "192.0.2.2", peerAddress: "192.0.2.2", nodeIp: "192.0.2.2", secondNodeIp: "fd00::2" };
  const node = createNodeWithoutBaseline(text, addresses);
  expect(await node.adopt(text)).toMatchObject({ answer: { status: "adopted" } });
  expect(node.state.baseline.get()?.addresses).toEqual(addresses);
});

describe("refuses and records nothing", () => {
  async function expectRefusal(node: NodeWithoutBaseline, document: string) {
    const outcome = await node.adopt(document);
    expect([listWriteCalls(node), node.state.operations.list(), node.state.baseline.get()]).toEqual([
      [],
      [],
      undefined,
    ]);
    if (outcome.kind !== "refused") throw new Error("taken");
    return outcome;
  }

  test("for a different document, listing every difference with its diff", async () => {
    const { status, body } = await expectRefusal(
      createNodeWithoutBaseline(PLAIN),
      "role: single\nnode: {name: n1}\ncluster: {name: other}\n",
    );
    expect([status, body.reason]).toEqual([409, "differs"]);
    expect(body.differences?.map(({ path }) => path)).toEqual([CONFIG, "/etc/systemd/system/k0scontroller.service"]);
    expect(body.differences?.[0]?.diff).toContain('-  name: "other"');
    expect(body.error).toContain(CONFIG);
  });

  test("for a file that was edited by hand or is missing", async () => {
    const node = createNodeWithoutBaseline(PLAIN);
    node.fake.put("/etc/hosts", "mine\n");
    node.fake.drop(CONFIG);
    const { body } = await expectRefusal(node, PLAIN);
    expect(body.differences?.map(({ code, path }) => [code, path])).toEqual([
      ["file-changed", "/etc/hosts"],
      ["file-missing", CONFIG],
    ]);
  });

  test("for a different password, revealing neither password", async () => {
    const { body } = await expectRefusal(
      createNodeWithoutBaseline(HA, { unicastSourceIp: "192.0.2.2" }),
      HA.replace("s3cret-1", "s3cret-2"),
    );
    expect(body.differences?.map(({ path }) => path)).toContain(CONFIG);
    expect(JSON.stringify(body)).not.toMatch(/s3cret-\d/);
  });

  test("for a document that has no role or is invalid", async () => {
    expect(await expectRefusal(createNodeWithoutBaseline(PLAIN), "node: {name: n1}\n")).toMatchObject({ status: 409 });
    const { status, body } = await expectRefusal(createNodeWithoutBaseline(PLAIN), `${PLAIN}rolle: worker\n`);
    expect([status, body.problems?.[0]?.message]).toEqual([400, expect.stringContaining("rolle")]);
  });

  test("when the k0s version cannot be read", async () => {
    const node = createNodeWithoutBaseline(PLAIN);
    node.fake.programs.delete("k0s");
    expect((await expectRefusal(node, PLAIN)).status).toBe(503);
  });
});

test("records everything or nothing when any host call fails, and succeeds on retry", async () => {
  let isOver = false;
  for (let call = 1; !isOver; call += 1) {
    const node = createNodeWithoutBaseline(PLAIN);
    node.fake.failAt(call);
    const outcome = await node.adopt(PLAIN);
    isOver = outcome.kind === "answer";
    expect(node.state.operations.running()).toBeUndefined();
    expect(node.state.baseline.get() === undefined).toBe(!isOver);
    expect((await node.adopt(PLAIN)).kind).toBe("answer");
  }
});
