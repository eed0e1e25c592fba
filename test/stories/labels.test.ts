/** Tests that `cctl apply` changes the labels and taints of a Node in service, on in-memory nodes with a fake k0s. */
import { afterEach, beforeEach, describe, expect, setDefaultTimeout, test } from "bun:test";
import { startLabelHistory } from "../../apply/labels/own-node.ts";
import { formatLabels, formatTaint, TAINTS_DIGEST_LABEL } from "../../k0s/labels/model.ts";
import { createLabelsWatcher } from "../../supervisor/cluster/labels-watch.ts";
import { k0sError } from "../support/fake-k0s.ts";
import { connectToFakeNodesApi, FAKE_CLUSTER_CA, registeredEntriesOf } from "../support/fake-nodes-api.ts";
import { type ClusterSite, createClusterSite, parseStoryDocument } from "./cluster-site.ts";
import { activeFakeUnit } from "./story-node.ts";

setDefaultTimeout(120_000);

const CONTROL_PLANE = ["node-role.kubernetes.io/control-plane=true", "node.k0sproject.io/role=control-plane"];
const OLD = "labels: { pool: a, rack: r1 }, taints: [{ key: old, effect: NoSchedule }]";
const NEW = "labels: { pool: b, site: north }, taints: [{ key: gpu, value: x, effect: NoExecute }]";

let site: ClusterSite;
beforeEach(() => void (site = createClusterSite()));
afterEach(() => site.close());

const documentOf = (name: string, fields: string, more = ""): string =>
  name.startsWith("c")
    ? `role: controller+worker\nnode: { name: ${name}, ${fields} }\n${more}`
    : `role: worker\njoin: { tokenFrom: { file: /token } }\nnode: { name: ${name}, ${fields} }\n${more}`;

/** Starts a machine as the first release left it: nothing records which labels and taints Corium set. */
async function start(name: string, fields = OLD, text = documentOf(name, fields)): Promise<void> {
  const { address, code, fingerprint, machine, k0s, bootstrap } = await site.boot(name, 11, { isClaimed: false });
  await site.cctl(`enroll ${address} --code ${code()} --fingerprint ${fingerprint} --name ${name}`);
  bootstrap(text);
  k0s.kube = { ...k0s.kube, nodes: site.kubernetesNodes };
  const document = parseStoryDocument(text);
  if (document === undefined) throw new Error("invalid document");
  connectToFakeNodesApi(machine, k0s.kube, document);
  if (!site.kubernetesNodes.has(name))
    site.kubernetesNodes.set(name, { isReady: true, annotations: {}, ...registeredEntriesOf(document) });
  machine.put("/var/lib/k0s/pki/ca.crt", FAKE_CLUSTER_CA);
  machine.unitTable.set("k0sworker.service", { ...activeFakeUnit });
}

function nodeObject(name: string) {
  const found = site.kubernetesNodes.get(name);
  if (found === undefined) throw new Error(`no Node ${name}`);
  return found;
}

const entriesOf = (name: string): readonly string[] => [
  ...formatLabels(nodeObject(name).labels ?? {}).filter(
    (text) => !text.startsWith(TAINTS_DIGEST_LABEL) && !CONTROL_PLANE.includes(text),
  ),
  ...(nodeObject(name).taints ?? []).map(formatTaint),
];

function setByHand(name: string, labels: Record<string, string>, taint?: string): void {
  const node = nodeObject(name);
  node.labels = { ...node.labels, ...labels };
  if (taint !== undefined) node.taints = [...(node.taints ?? []), { key: taint, effect: "NoSchedule" }];
}

function apply(name: string, fields: string, flags = "", more = "") {
  site.operator.put("node.yaml", documentOf(name, fields, more));
  return site.cctl(`apply ${name} -f node.yaml --yes ${flags}`.trim());
}

const runHint = (output: string) =>
  site.cctl(
    `${/cctl (apply [^`\n]+)/.exec(output)?.[1]?.replace("FILE", "node.yaml").replace("CONTROLLER", "c1")} --yes`,
  );

function runWatch(name: string): Promise<void> {
  const { machine: host, state } = site.node(name);
  return createLabelsWatcher({ host, state, emit: () => undefined, document: () => site.documentOf(name) }).round();
}

const IN_SYNC = { status: 0, out: "in-sync\n" };
const unitOf = (name: string, file = "k0scontroller.service") =>
  site.node(name).machine.text(`/etc/systemd/system/${file}`);

describe("a controller+worker", () => {
  test("changes its Node and its unit without restarting k0s, and keeps what others set", async () => {
    const kubelet = "kubelet: { maxPods: 50 }";
    await start("c1", `${OLD}, ${kubelet}`);
    site.node("c1").machine.put("/proc/meminfo", "MemTotal: 8000000 kB\n");
    site.node("c1").machine.put("/proc/stat", "cpu0 0\n");
    setByHand("c1", { team: "x" }, "theirs");
    const applied = await apply("c1", `${NEW}, ${kubelet}`);
    expect(applied.out).toContain("Kubernetes evicts the pods on c1 that do not tolerate gpu=x:NoExecute");
    expect(applied).toMatchObject({ status: 0, out: expect.stringContaining("applied: nothing restarted") });
    expect(entriesOf("c1")).toEqual(["pool=b", "site=north", "team=x", "theirs:NoSchedule", "gpu=x:NoExecute"]);
    for (const file of ["k0scontroller.service", "k0scontroller.service.d/60-corium-kubelet.conf"])
      expect(unitOf("c1", file)).toMatch(/--labels=pool=b,site=north .*--taints=gpu=x:NoExecute\n/);
    expect(await site.cctl("diff c1")).toMatchObject(IN_SYNC);
  });

  test("leaves its Node and its unit as they were when the change is rolled back", async () => {
    await start("c1");
    const [unit, entries] = [unitOf("c1"), entriesOf("c1")];
    expect(await apply("c1", NEW, "--confirm-within 2m")).toMatchObject({ status: 0 });
    expect(await site.cctl("cancel c1 --yes")).toMatchObject({ status: 0 });
    expect([unitOf("c1"), entriesOf("c1")]).toEqual([unit, entries]);
    expect(await site.cctl("diff c1")).toMatchObject(IN_SYNC);
  });

  test.each(["apply", "watch"])("is not in sync after an outage of the API until the next %s", async (next) => {
    await start("c1");
    const { kube } = site.node("c1").k0s;
    kube.failure = k0sError("connection refused");
    const failed = await apply("c1", NEW);
    expect(failed).toMatchObject({ status: 1, err: expect.stringContaining("of Node c1 were not updated") });
    expect((await site.cctl("diff c1")).out).toContain("Node c1 may lack the document's labels or taints");
    expect((await apply("c1", NEW)).status).toBe(1);
    delete kube.failure;
    expect((await site.cctl("diff c1")).out).toContain("remove label rack=r1");
    await (next === "apply" ? apply("c1", NEW) : runWatch("c1"));
    expect(entriesOf("c1")).toEqual(["pool=b", "site=north", "gpu=x:NoExecute"]);
    expect(await site.cctl("diff c1")).toMatchObject(IN_SYNC);
  });

  test("plans again when Kubernetes writes to the Node at the same time", async () => {
    await start("c1");
    const { machine } = site.node("c1");
    const { http } = machine;
    const racing: typeof http = (request) => {
      if (request.post !== undefined && !entriesOf("c1").includes("late:NoSchedule")) setByHand("c1", {}, "late");
      return http(request);
    };
    Object.assign(machine, { http: racing });
    await apply("c1", NEW);
    expect(entriesOf("c1")).toEqual(["pool=b", "site=north", "late:NoSchedule", "gpu=x:NoExecute"]);
  });

  test("reports a label that was changed by hand, also before an upgrade, and restores it only on request", async () => {
    await start("c1");
    site.operator.put("node.yaml", documentOf("c1", OLD));
    setByHand("c1", { pool: "mine" });
    await runWatch("c1");
    await runWatch("c1");
    const drift = await site.cctl("diff c1");
    expect([drift.status, drift.out]).toEqual([5, expect.stringContaining("set label pool=a")]);
    expect((await site.cctl("diff c1 -f node.yaml")).status).toBe(5);
    expect(await runHint(drift.out)).toMatchObject({ status: 0 });
    expect(await site.cctl("diff c1")).toMatchObject(IN_SYNC);
  });

  test("corrects a Node that the kubelet registered again with the values from before the change", async () => {
    await start("c1");
    const registered = structuredClone(nodeObject("c1"));
    await apply("c1", NEW);
    site.kubernetesNodes.set("c1", registered);
    await runWatch("c1");
    expect(entriesOf("c1")).toEqual(["pool=b", "site=north", "gpu=x:NoExecute"]);
  });
});

describe("a worker", () => {
  beforeEach(async () => {
    await start("c1", "");
    await start("w1");
  });

  test("changes its own labels, and names the command that changes its taints through a controller", async () => {
    setByHand("w1", { team: "x" }, "theirs");
    const partial = await apply("w1", NEW);
    expect(partial.status).toBe(1);
    expect(partial.err).toContain("Node w1 still needs: set taint gpu=x:NoExecute, remove taint old:NoSchedule");
    expect(entriesOf("w1")).toEqual(["pool=b", "site=north", "team=x", "old:NoSchedule", "theirs:NoSchedule"]);
    expect((await site.cctl("diff w1")).out).toContain("cctl apply w1 --file FILE --controller CONTROLLER");
    expect((await site.cctl("diff w1 -f node.yaml")).status).toBe(5);
    expect(await runHint(partial.err)).toMatchObject({ status: 0 });
    expect(entriesOf("w1")).toEqual(["pool=b", "site=north", "team=x", "theirs:NoSchedule", "gpu=x:NoExecute"]);
    expect(await site.cctl("diff w1")).toMatchObject(IN_SYNC);
  });

  test("returns to its previous taints only together with a controller", async () => {
    await apply("w1", NEW, "--controller c1");
    const refused = await site.cctl("apply w1 --previous --yes");
    expect([refused.status, site.documentOf("w1")?.node.labels["pool"]]).toEqual([1, "b"]);
    expect(await runHint(refused.err)).toMatchObject({ status: 0 });
    expect(entriesOf("w1")).toEqual(["pool=a", "rack=r1", "old:NoSchedule"]);
  });

  test("keeps its taints in a dry run and while the document awaits confirmation", async () => {
    await apply("w1", NEW, "--controller c1 --dry-run");
    const pending = await apply("w1", NEW, "--controller c1 --confirm-within 2m");
    expect([pending.status, entriesOf("w1")]).toEqual([0, ["pool=a", "rack=r1", "old:NoSchedule"]]);
    await site.cctl("confirm w1");
    await runHint(pending.err);
    expect(entriesOf("w1")).toEqual(["pool=b", "site=north", "gpu=x:NoExecute"]);
  });

  test("is left unchanged if --controller names a worker or a controller of another cluster", async () => {
    expect((await apply("w1", NEW, "--controller w1")).err).toContain("this node is a worker");
    site.node("c1").machine.put("/var/lib/k0s/pki/ca.crt", "another cluster");
    expect((await apply("w1", NEW, "--controller c1")).err).toContain("is not known to be in the cluster of w1");
    expect(site.documentOf("w1")?.node.labels["pool"]).toBe("a");
  });
});

describe("a machine that was reset and joins under its old Node", () => {
  async function rejoin(name: string, text: string): Promise<void> {
    await runWatch(name);
    await site.node(name).close();
    await site.cctl(`forget ${name}`);
    await start(name, "", text);
    startLabelHistory(site.node(name).state);
    await runWatch(name);
  }

  test("gets the labels and taints of its new document and role", async () => {
    await start("w1");
    setByHand("w1", { team: "x" });
    await rejoin("w1", `role: controller+worker\nnode: { name: w1, ${NEW} }\n`);
    expect(entriesOf("w1")).toEqual(["pool=b", "site=north", "team=x", "gpu=x:NoExecute"]);
    expect(formatLabels(nodeObject("w1").labels ?? {})).toEqual(expect.arrayContaining(CONTROL_PLANE));
  });

  test("loses the taints and the control-plane label of a former controller through another controller", async () => {
    await start("c1", "");
    await start("w1", "", `role: controller+worker\nnode: { name: w1, ${OLD} }\n`);
    await rejoin("w1", documentOf("w1", "labels: { pool: b }"));
    expect((await site.cctl("diff w1")).out).toContain(`remove label ${CONTROL_PLANE[0]}, remove taint old:NoSchedule`);
    expect(await apply("w1", "labels: { pool: b }", "--controller c1")).toMatchObject({ status: 0 });
    expect(Object.keys(nodeObject("w1").labels ?? {}).sort()).toEqual([TAINTS_DIGEST_LABEL, "pool"]);
    expect(await site.cctl("diff w1")).toMatchObject(IN_SYNC);
  });
});
