/** Tests claiming a node and making the first changes to it, from the operator's point of view. */
import { afterEach, beforeEach, describe, expect, setDefaultTimeout, test } from "bun:test";
import { parse } from "yaml";
import { type FakeHost, fakeHost } from "../support/fake-host.ts";
import { type StoryNode, startStoryNode } from "./story-node.ts";
import { type Transcript, createTranscript } from "./transcript.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);

const base = `role: single
cluster:
  name: shop
node:
  name: node1
`;
const withAddon = `${base}addons:
  - name: metallb
    chart: metallb/metallb
    version: 0.14.9
    namespace: metallb-system
    repository: { name: metallb, url: https://metallb.github.io/metallb }
`;

let node: StoryNode;
let operator: FakeHost;
let story: Transcript;

beforeEach(async () => {
  node = await startStoryNode();
  operator = fakeHost({ nowMs: Date.now() });
  story = createTranscript(operator, node);
});
afterEach(async () => {
  checkInvariants();
  await node.close();
});

/** Checks after every story that the node's recorded document matches its files, and that no secret was printed. */
function checkInvariants(): void {
  const baseline = node.state.baseline.get();
  if (baseline !== undefined) expect(node.machine.text("/etc/corium/config.yaml")).toBe(baseline.document.text);
  expect(node.state.operations.running()).toBeUndefined();
  expect(story.raw()).not.toContain("PRIVATE KEY");
  for (const { requester, route } of node.state.audit.last(1000)) {
    expect([route, requester.kind]).toEqual([route, "operator"]);
  }
}

const write = (name: string, text: string): void => operator.put(name, text);

async function claim(): Promise<void> {
  await story.type("pki init");
  await story.type("enroll ADDRESS --code CODE --fingerprint FINGERPRINT --name node1");
}

/** Captures the content and modification time of every file that an apply could touch. */
const fingerprintOfFiles = (): string =>
  JSON.stringify(
    node.machine
      .paths()
      .filter((path) => !path.startsWith("/run/"))
      .map((path) => [path, node.machine.text(path), node.machine.node(path)?.mtimeMs]),
  );

describe("stories", () => {
  test("a claim fails with a wrong code or fingerprint, succeeds with the right ones, and cannot be repeated", async () => {
    await story.type("pki init");
    await story.type("enroll ADDRESS --code 0000-0000 --fingerprint FINGERPRINT");
    await story.type(`enroll ADDRESS --code CODE --fingerprint SHA256:${"A".repeat(43)}`);
    await story.type("status ADDRESS");
    expect(node.state.claim.get()).toBeUndefined();
    await story.type("enroll ADDRESS", { answers: ["yes", node.code()] });
    expect(node.state.claim.get()?.by).toBe("enroll");
    await story.type("health ADDRESS");
    await story.type("enroll ADDRESS --code 0000-0000 --fingerprint FINGERPRINT");
    story.note("Another user knows the node's fingerprint, but has a different CA.");
    operator.put("/home/eve/.corium/config.yaml", `nodes:\n  ${node.address}:\n    fingerprint: ${node.fingerprint}\n`);
    await story.type("pki init", { home: "/home/eve" });
    const rogue = await story.type("status ADDRESS", { home: "/home/eve" });
    expect(rogue.status).toBe(4);
    story.check("claiming");
  });

  test("apply adds an add-on, is idempotent, refuses a rename or a dropped add-on, and sets a timer without a restart", async () => {
    await claim();
    node.bootstrap(base);
    story.note("The node has finished bootstrapping.");
    await story.type("status node1");
    write("node.yaml", withAddon);
    await story.type("diff node1 --file node.yaml");
    await story.type("apply node1 --file node.yaml", { answers: ["no"] });
    expect(node.machine.text("/etc/k0s/k0s.yaml")).not.toContain("metallb");
    await story.type("apply node1 --file node.yaml", { answers: ["y"] });
    const config = parse(node.machine.text("/etc/k0s/k0s.yaml") ?? "") as {
      spec: { extensions: { helm: { charts: { name: string }[] } } };
    };
    expect(config.spec.extensions.helm.charts.map(({ name }) => name)).toEqual(["metallb"]);

    story.note("Applying the same document again writes nothing and restarts nothing.");
    const before = fingerprintOfFiles();
    const pid = node.machine.unitTable.get("k0scontroller.service")?.mainPid;
    await story.type("apply node1 --file node.yaml --yes");
    await story.type("diff node1 --file node.yaml");

    story.note("The node cannot be renamed, and an apply cannot remove or move an installed add-on.");
    write("renamed.yaml", withAddon.replace("node1", "node2"));
    const renamed = await story.type("apply node1 --file renamed.yaml --yes");
    expect([renamed.status, renamed.err.includes("node.name")]).toEqual([1, true]);
    write("dropped.yaml", base);
    const dropped = await story.type("apply node1 --file dropped.yaml --yes");
    expect([dropped.status, dropped.err.includes("metallb")]).toEqual([1, true]);
    write("moved.yaml", withAddon.replace("namespace: metallb-system", "namespace: edge"));
    const moved = await story.type("apply node1 --file moved.yaml --yes");
    expect([moved.status, moved.err.includes("kubectl delete chart")]).toEqual([1, true]);
    expect(fingerprintOfFiles()).toBe(before);

    story.note("The upgrade settings only change a timer, so nothing restarts.");
    write(
      "timer.yaml",
      `${withAddon}upgrades:\n  automatic: download\n  source: { url: https://localhost/corium }\n  schedule: Mon 03:00\n`,
    );
    await story.type("apply node1 --file timer.yaml --yes");
    expect(node.machine.unitTable.get("k0scontroller.service")?.mainPid).toBe(pid ?? -1);
    expect(fingerprintOfFiles()).not.toBe(before);
    await story.type("operations node1");
    await story.type("audit node1");
    story.check("applying");
  });

  test("a readonly colleague can see the status but change nothing", async () => {
    await claim();
    node.bootstrap(base);
    await story.type("pki issue --to /tmp/bob --name bob --role readonly");
    write("node.yaml", withAddon);
    const before = fingerprintOfFiles();
    await story.type("status node1 --dir /tmp/bob");
    const refused = [
      await story.type("apply node1 --file node.yaml --yes --dir /tmp/bob"),
      await story.type("restart node1 k0scontroller --yes --dir /tmp/bob"),
      await story.type("reboot node1 --yes --dir /tmp/bob"),
      await story.type("audit node1 --dir /tmp/bob"),
    ];
    expect(refused.map(({ status }) => status)).toEqual([4, 4, 4, 4]);
    expect(fingerprintOfFiles()).toBe(before);
    story.check("roles");
  });

  test("a change that breaks k0s is rolled back, and the next apply works", async () => {
    await claim();
    node.bootstrap(base);
    node.k0s.poison = "metallb";
    write("node.yaml", withAddon);
    const before = node.machine.text("/etc/k0s/k0s.yaml");
    const result = await story.type("apply node1 --file node.yaml --yes");
    expect(result.status).toBe(1);
    expect(node.machine.text("/etc/k0s/k0s.yaml")).toBe(before ?? "");
    expect(node.state.baseline.get()?.document.text).toBe(base);
    delete node.k0s.poison;
    story.note("The fault is fixed, and k0s now accepts the configuration.");
    expect((await story.type("apply node1 --file node.yaml --yes")).status).toBe(0);
    story.check("undone");
  });

  test("a hand-edited file is reported as drift and is not corrected automatically", async () => {
    await claim();
    node.bootstrap(base);
    expect((await story.type("status node1 --check")).status).toBe(0);
    expect((await story.type("diff node1")).status).toBe(0);
    const config = node.machine.text("/etc/k0s/k0s.yaml") ?? "";
    const byHand = config.replace(/^spec:/m, "spec:\n  featureGates: [{name: Mine, enabled: true}]");
    node.machine.put("/etc/k0s/k0s.yaml", byHand);
    const drifted = await story.type("diff node1");
    expect([drifted.status, drifted.out.includes("/etc/k0s/k0s.yaml")]).toEqual([5, true]);
    expect(drifted.out).toContain("+  featureGates: [{name: Mine, enabled: true}]");
    expect((await story.type("status node1 --check")).status).toBe(5);
    expect(node.machine.text("/etc/k0s/k0s.yaml")).toBe(byHand);

    story.note("A readonly user sees the drift, but not the contents of k0s.yaml.");
    await story.type("pki issue --to /tmp/bob --name bob --role readonly");
    const readonlyDiff = await story.type("diff node1 --dir /tmp/bob");
    expect([readonlyDiff.status, readonlyDiff.out.includes("featureGates")]).toEqual([5, false]);
    expect(readonlyDiff.out).toContain("/etc/k0s/k0s.yaml was modified");

    story.note("The next apply overwrites the edit, reports that, and saves a copy.");
    write("node.yaml", withAddon);
    const applied = await story.type("apply node1 --file node.yaml --yes");
    const copy = /saved on the node as (\S+)/.exec(applied.out)?.[1] ?? "";
    expect([applied.status, node.machine.text(copy)]).toEqual([0, byHand]);
    expect(node.machine.text("/etc/k0s/k0s.yaml")).not.toContain("featureGates");
    expect((await story.type("diff node1")).status).toBe(0);
    story.check("drift");
  });

  test("a document edited on the node is reported as pending, with its change class, and is not applied", async () => {
    await claim();
    node.bootstrap(base);
    const config = "/etc/corium/config.yaml";
    story.note("A comment is added to the document on the node. That does not count as a change.");
    node.machine.put(config, `# the shop's node\n${base}`);
    expect((await story.type("diff node1")).status).toBe(0);
    story.note("An add-on is added to the document on the node.");
    node.machine.put(config, withAddon);
    const before = fingerprintOfFiles();
    const edited = await story.type("diff node1");
    expect([edited.status, edited.out.includes("document-edited (restarts-k0s)")]).toEqual([5, true]);
    expect((await story.type("status node1 --check")).status).toBe(5);
    story.note("The node name is changed, but it can only be set at installation.");
    node.machine.put(config, base.replace("node1", "node2"));
    expect((await story.type("diff node1")).out).toContain("install-time-only");
    story.note("The document on the node has a typo.");
    node.machine.put(config, `${base}rolle: worker\n`);
    expect((await story.type("diff node1")).out).toContain("is invalid");
    story.note("The document on the node is deleted.");
    node.machine.drop(config);
    await story.type("diff node1");
    node.machine.put(config, withAddon);
    expect(fingerprintOfFiles()).toBe(before);
    story.note("The edit takes effect once it is applied.");
    write("node.yaml", withAddon);
    expect((await story.type("apply node1 --file node.yaml --yes")).status).toBe(0);
    expect((await story.type("diff node1")).status).toBe(0);
    story.check("edited");
  });

  test("reset shows its plan, refuses a wrong name, and leaves the node unclaimed after the right one", async () => {
    await claim();
    node.bootstrap(base);
    node.machine.put("/proc/self/mounts", "/dev/vda8 /var ext4 rw 0 0\n");
    await story.type("reset node1 --dry-run --destroy-cluster");
    await story.type("reset node1 --dry-run");
    const withoutOverride = await story.type("reset node1 --yes --confirm node1");
    expect([withoutOverride.status, withoutOverride.err.includes("only controller")]).toEqual([1, true]);
    await story.type("reset node1 --destroy-cluster", { answers: ["shop"] });
    expect(node.state.baseline.get()).toBeDefined();
    expect((await story.type("reset node1 --destroy-cluster", { answers: ["node1"] })).status).toBe(0);
    await node.settled();
    expect(node.state.baseline.get()).toBeUndefined();
    expect(node.state.claim.get()).toBeUndefined();
    expect(node.state.meta.get("held")).toBeDefined();
    expect(node.machine.calls.filter((call) => call.includes("reboot"))).toEqual(["exec systemctl --no-block reboot"]);
    story.check("resetting");
  });

  test("refuses an apply whose plan predates another operator's change", async () => {
    await claim();
    node.bootstrap(base);
    write("node.yaml", withAddon);
    const plan = await story.type("apply node1 --file node.yaml --dry-run --output json");
    const { etag } = JSON.parse(plan.out) as { readonly etag: string };
    expect((await story.type("apply node1 --file node.yaml --yes")).status).toBe(0);
    write("later.yaml", `${withAddon}upgrades:\n  automatic: download\n  source: { url: https://localhost/corium }\n`);
    const late = await story.type(`apply node1 --file later.yaml --yes --if-match ${etag}`);
    expect([late.status, late.err]).toEqual([
      1,
      expect.stringContaining("node1: another document was applied in the meantime"),
    ]);
  });
});
