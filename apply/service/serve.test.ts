import { afterEach, describe, expect, setDefaultTimeout, test } from "bun:test";
import { MachineDied } from "../../test/support/fake-host.ts";
import { type FakeK0s, fakeK0s } from "../../test/support/fake-k0s.ts";
import { type ApplyTestNode, createApplyTestNode, cleanUpApplyTestNodes } from "../../test/support/apply-test-node.ts";
import { recordBaseline } from "../../test/support/in-service.ts";
import type { Operation } from "../../api/records.ts";
import { findHandEdits, backUpHandEditedFiles } from "../keep-hand-edits.ts";
import { recoverInterruptedApplies } from "../recover.ts";
import { handleApplyRequest } from "./serve.ts";
import type { ApplyOutcome } from "./model.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);

const BEFORE = "role: single\nnode: {name: n1}\n";
const ADDON = `${BEFORE}addons:\n  - {name: ingress, chart: "oci://r.example.com/ingress"}\n`;
const RENAMED = ADDON.replace("n1", "n2");

const requester = { kind: "local" } as const;
afterEach(cleanUpApplyTestNodes);

const service = (k0s?: FakeK0s): ApplyTestNode => createApplyTestNode(BEFORE, k0s);

const post = (
  node: ApplyTestNode,
  document: string,
  more: { isDryRun?: boolean; acknowledgesPatch?: boolean } = {},
): Promise<ApplyOutcome> =>
  handleApplyRequest(node.dependencies, {
    text: document,
    requester,
    acknowledgesPatch: false,
    isDryRun: false,
    ...more,
  });

test("an add-on is planned, applied as one operation, and then reported unchanged", async () => {
  const node = service();
  expect(await post(node, ADDON, { isDryRun: true })).toMatchObject({
    answer: { status: "planned", restarted: ["k0scontroller"] },
  });
  expect(node.state().operations.list()).toEqual([]);
  expect(node.fake.calls.filter((call) => !call.startsWith("files.read"))).toEqual([]);

  expect(await post(node, ADDON)).toMatchObject({ answer: { status: "reconciled", operation: expect.any(String) } });
  expect(node.state().operations.list()[0]).toMatchObject({ kind: "apply", phase: "succeeded" });
  expect(
    node
      .state()
      .operations.list()[0]
      ?.steps.every((step) => step.state === "done"),
  ).toBe(true);
  expect(node.state().baseline.get()?.document.text).toBe(ADDON);
  expect(node.fake.text("/etc/corium/config.yaml")).toBe(ADDON);

  const calls = node.fake.calls.length;
  expect(await post(node, `# only a comment\n${ADDON}`)).toMatchObject({ answer: { status: "unchanged", files: [] } });
  // The only access to the machine is the attempt to compare its Kubernetes Node.
  expect(node.fake.calls.slice(calls)).toEqual(["files.readText /var/lib/k0s/kubelet.conf"]);
  expect(node.state().operations.list()).toHaveLength(1);
});

test("refuses an apply while config.yaml is a directory", async () => {
  const node = service();
  const path = "/etc/corium/config.yaml";
  await node.dependencies.host.files.remove(path);
  await node.dependencies.host.files.mkdir(path, { mode: 0o755 });
  const refused = {
    status: 503,
    body: { error: expect.stringMatching(/nothing was changed: .* is a directory.*\n.*move the directory away/) },
  };
  expect(await post(node, ADDON)).toMatchObject(refused);
  expect(node.state().baseline.get()?.document.text).toBe(BEFORE);
  await node.dependencies.host.files.remove(path, { recursive: true });
  expect(await post(node, ADDON)).toMatchObject({ answer: { status: "reconciled" } });
});

test("refuses an apply while an undo record is damaged, and says how to fix it", async () => {
  const node = service();
  await post(node, ADDON);
  const directory = `/var/lib/corium/undo/${node.state().operations.list()[0]?.id ?? ""}`;
  node.fake.put(`${directory}/record.json`, '{"operation":');
  const MORE = `${ADDON}backup: {enabled: true}\n`;
  const wanted = new RegExp(`record.json is damaged.*\\n.*move the directory ${directory} away`);
  expect(await post(node, MORE)).toMatchObject({ status: 503, body: { error: expect.stringMatching(wanted) } });
  await node.dependencies.host.files.remove(directory, { recursive: true });
  expect(await post(node, MORE)).toMatchObject({ answer: { status: "reconciled" } });
});

test("reports the problems and a way out if this release cannot parse the recorded document", async () => {
  const node = service();
  recordBaseline(node.state(), `${BEFORE}gone: 1\n`);
  expect(await post(node, ADDON)).toMatchObject({
    status: 503,
    body: {
      reason: "baseline-unreadable",
      error: expect.stringContaining("boot the release that accepted the document"),
      problems: [{ path: "gone", severity: "error" }],
    },
  });
});

test("reports in the plan the manual edits that it will overwrite, and saves them", async () => {
  const node = service();
  const config = "/etc/k0s/k0s.yaml";
  const byHand = `${node.fake.text(config) ?? ""}# mine: do not lose\n`;
  node.fake.put(config, byHand);
  node.fake.put("/etc/corium/config.yaml", `${BEFORE}# mine too\n`);
  node.fake.put("/etc/hosts", "changed, and not replaced by this\n");
  const planned = await post(node, ADDON, { isDryRun: true });
  const lines = planned.kind === "answer" ? planned.answer.consequences.filter((line) => line.includes("by hand")) : [];
  const copies = lines.map((line) => /saved on the node as (\S+)$/.exec(line)?.[1] ?? "");
  expect(lines.map((line) => line.split(" ")[0])).toEqual([config, "/etc/corium/config.yaml"]);
  for (const copy of copies) expect(node.fake.text(copy)).toBeUndefined();
  expect(await post(node, ADDON)).toMatchObject({ answer: { status: "reconciled" } });
  expect(node.fake.text(config)).not.toContain("mine");
  expect(copies.map((copy) => [node.fake.text(copy), node.fake.node(copy)?.mode])).toEqual([
    [byHand, 0o600],
    [`${BEFORE}# mine too\n`, 0o600],
  ]);
  // The file matches the baseline again, so the next plan reports no manual edit.
  const next = await post(node, `${ADDON}upgrades: {automatic: download, source: {url: https://localhost/corium}}\n`, {
    isDryRun: true,
  });
  expect(next.kind === "answer" && next.answer.consequences.join()).not.toContain("by hand");
});

test("a manual edit is either in place or saved after a power loss at any host call", async () => {
  const config = "/etc/k0s/k0s.yaml";
  let hasCompleted = false;
  let powerLosses = 0;
  for (let call = 1; !hasCompleted; call += 1) {
    const node = service();
    const byHand = `${node.fake.text(config) ?? ""}# mine: do not lose\n`;
    for (const path of [config, `/var/lib/corium${config}`]) node.fake.put(path, byHand);
    node.fake.sync();
    node.fake.dieAt(call);
    try {
      await post(node, ADDON);
      hasCompleted = true;
    } catch (error) {
      if (!(error instanceof MachineDied)) throw error;
      powerLosses += 1;
    }
    node.fake.boot();
    const again = node.reopen();
    expect((await recoverInterruptedApplies(again)).ok).toBe(true);
    const copies = node.fake.paths("/var/lib/corium/by-hand").map((path) => node.fake.text(path));
    const isApplied = node.state().baseline.get()?.document.text === ADDON;
    expect([call, isApplied ? copies.includes(byHand) : node.fake.text(config) === byHand]).toEqual([call, true]);
  }
  expect(powerLosses).toBeGreaterThan(15);
});

test("limits the number of saved edits and saves the same edit only once", async () => {
  const node = service();
  for (let count = 0; count < 25; count += 1) {
    const path = `/etc/k0s/by-hand-${count}`;
    node.fake.put(path, `edit ${count}\n`);
    const [first] = await findHandEdits(node.fake, "/var/lib/corium", [{ path, recorded: "x", content: undefined }]);
    if (first === undefined) throw new Error("not found");
    await node.fake.clock.sleep(1);
    for (const again of [first, first])
      expect((await backUpHandEditedFiles(node.fake, "/var/lib/corium", [again])).ok).toBe(true);
  }
  const names = node.fake.paths("/var/lib/corium/by-hand");
  expect(names).toHaveLength(20);
  expect(names.some((name) => name.includes("by-hand-0."))).toBe(false);
});

describe("refuses without side effects", () => {
  const postExpectingNoEffects = async (document: string): Promise<ApplyOutcome> => {
    const node = service();
    const outcome = await post(node, document);
    expect(node.fake.calls).toEqual([]);
    expect(node.state().operations.list()).toEqual([]);
    expect(node.state().documents.list()).toHaveLength(1);
    return outcome;
  };

  test("a rename together with an add-on, naming node.name", async () => {
    expect(await postExpectingNoEffects(RENAMED)).toMatchObject({
      status: 409,
      body: {
        reason: "immutable",
        error: expect.stringContaining("node.name"),
        refused: { fields: [{ path: "node.name", old: "n1", new: "n2" }] },
      },
    });
  });

  test("a patch that needs --own-patch", async () => {
    expect(
      await postExpectingNoEffects(`${BEFORE}k0s: {patch: {spec: {network: {podCIDR: 10.250.0.0/16}}}}\n`),
    ).toMatchObject({
      status: 409,
      body: { reason: "patch-overrides" },
    });
  });

  test("a change to api without confirmation", async () => {
    expect(await postExpectingNoEffects(`${BEFORE}api: {enabled: true, insecure: true}\n`)).toMatchObject({
      status: 409,
      body: { reason: "needs-confirmation" },
    });
  });
});

test("responds with 409 and the operation's ID while another operation is running", async () => {
  const node = service();
  const running = node.state().operations.begin({ kind: "reboot", requester, version: "1", atMs: 1 });
  if (!running.ok) throw new Error("busy");
  expect(await post(node, ADDON)).toMatchObject({ status: 409, body: { reason: "busy", operation: running.value.id } });
});

test("rolls back with k0s's last log message if k0s does not come back, and accepts a later apply", async () => {
  const k0s = fakeK0s({ slowness: 0, poison: "ingress" });
  const node = service(k0s);
  const outcome = await post(node, ADDON);
  expect(outcome).toMatchObject({ status: 409, body: { reason: "rolled-back" } });
  const [operation] = node.state().operations.list();
  expect(operation).toMatchObject({
    phase: "rolled-back",
    failureReason: expect.stringContaining("APIServer health-check timed out"),
  });
  expect(node.state().baseline.get()?.document.text).toBe(BEFORE);
  delete k0s.poison;
  expect(await post(node, ADDON)).toMatchObject({ answer: { status: "reconciled" } });
});

test("after a power loss at any host call, the operation ends and agrees with the baseline and the files", async () => {
  for (let at = 1; ; at += 1) {
    const node = service();
    node.fake.dieAt(at, "after");
    let hasCompleted = true;
    await post(node, ADDON).catch((error: unknown) => {
      if (!(error instanceof MachineDied)) throw error;
      hasCompleted = false;
    });
    if (hasCompleted) break;
    node.fake.boot();
    const dependencies = node.reopen();
    const [begun] = dependencies.state.operations.list();
    const recovered = await recoverInterruptedApplies(dependencies);
    expect(recovered.ok).toBe(true);
    const text = node.state().baseline.get()?.document.text;
    const isApplied = text === ADDON;
    expect(node.fake.text("/etc/k0s/k0s.yaml")?.includes("ingress")).toBe(isApplied);
    expect(node.fake.text("/etc/corium/config.yaml")).toBe(isApplied ? ADDON : BEFORE);
    const [operation] = node.state().operations.list();
    if (begun !== undefined) {
      const isReleased = operation?.steps.at(-1)?.state === "done";
      expect([operation?.phase === "succeeded", reportsApplied(operation)]).toEqual([isReleased, isApplied]);
    }
    expect(node.state().operations.running()).toBeUndefined();
    node.state().close();
  }
}, 120_000);

const reportsApplied = (operation: Operation | undefined): boolean =>
  operation?.phase === "succeeded" || /the change (?:was already|is) recorded/.test(operation?.failureReason ?? "");

test("marks the operation as failed if the daemon died while waiting for Helm", async () => {
  const k0s = fakeK0s({ slowness: 0 });
  k0s.badChart = "ingress";
  const node = service(k0s);
  k0s.on("kubectl get charts.helm.k0sproject.io", () => {
    if (node.state().baseline.get()?.document.text === ADDON) throw new MachineDied("helm");
  });
  const died = await post(node, ADDON).catch((error: unknown) => error);
  expect(died).toBeInstanceOf(MachineDied);
  node.fake.boot();
  expect((await recoverInterruptedApplies(node.reopen())).ok).toBe(true);
  const [operation] = node.state().operations.list();
  expect([operation?.phase, reportsApplied(operation)]).toEqual(["failed", true]);
  expect(operation?.failureReason).toContain("helm");
});

describe("an add-on that was dropped from the document", () => {
  const WITH_ADDON = `${BEFORE}addons:\n  - {name: ingress, chart: "oci://r.example.com/ingress"}\n`;

  test("is refused with a kubectl command until its Chart object is gone, also in a dry run", async () => {
    const k0s = fakeK0s({ slowness: 0 });
    const node = createApplyTestNode(WITH_ADDON, k0s);
    for (const isDryRun of [true, false]) {
      const refused = await post(node, BEFORE, { isDryRun });
      expect(refused).toMatchObject({ status: 409, body: { refused: { removed: [{ path: "addons[ingress]" }] } } });
      expect(JSON.stringify(refused)).toContain("kubectl delete chart -n kube-system k0s-addon-chart-ingress");
    }
    expect(node.state().operations.list()).toEqual([]);

    k0s.uninstalled.add("ingress");
    expect(await post(node, BEFORE, { isDryRun: true })).toMatchObject({
      answer: {
        status: "planned",
        restarted: ["k0scontroller"],
        consequences: expect.arrayContaining([expect.stringContaining("ingress is removed from k0s.yaml")]),
      },
    });
    expect(await post(node, BEFORE)).toMatchObject({ answer: { status: "reconciled" } });
    expect(node.fake.text("/etc/k0s/k0s.yaml")).not.toContain("ingress");
    expect(await post(node, BEFORE)).toMatchObject({ answer: { status: "unchanged" } });
  });

  test.each([
    ["the API is unreachable", { exitCode: 1, stderr: "The connection to the server localhost:6443 was refused\n" }],
    ["the query times out", { exitCode: null, timedOut: true }],
    [
      "something else is not found",
      { exitCode: 1, stderr: "Error from server (NotFound): the server could not find the requested resource\n" },
    ],
    [
      "the Chart resource type is unknown",
      { exitCode: 1, stderr: `error: the server doesn't have a resource type "charts"\n` },
    ],
  ])("is refused as not known to be uninstalled when %s", async (_, failure) => {
    const k0s = fakeK0s({ slowness: 0 });
    const node = createApplyTestNode(WITH_ADDON, k0s);
    k0s.kube.failure = failure;
    const refused = await post(node, BEFORE);
    expect(refused).toMatchObject({ status: 409, body: { reason: "immutable" } });
    expect(JSON.stringify(refused)).toContain("cannot tell whether the add-on is uninstalled");
    expect(node.state().baseline.get()?.document.text).toBe(WITH_ADDON);
  });

  test("from one namespace and added to another is refused with a hint until the old release is gone", async () => {
    const k0s = fakeK0s({ slowness: 0 });
    const node = createApplyTestNode(WITH_ADDON, k0s);
    const moved = WITH_ADDON.replace('ingress"}', 'ingress", namespace: edge}');
    const refused = await post(node, moved);
    expect(refused).toMatchObject({ status: 409, body: { reason: "immutable" } });
    const text = JSON.stringify(refused);
    expect(text).toContain("kubectl delete chart -n kube-system k0s-addon-chart-ingress");
    expect(text).not.toContain("cctl reset");

    k0s.charts.objects.delete("ingress");
    expect(await post(node, moved, { isDryRun: true })).toMatchObject({
      answer: { consequences: expect.arrayContaining([expect.stringContaining("helm reinstalls ingress")]) },
    });
    expect(await post(node, moved)).toMatchObject({ answer: { status: "reconciled" } });
    expect(k0s.charts.objects.get("ingress")?.status["namespace"]).toBe("edge");
  });

  test("is the only reason for a dry run to query the cluster", async () => {
    const node = createApplyTestNode(WITH_ADDON);
    await post(node, WITH_ADDON.replace('ingress"', 'ingress", version: 2.0.0'), { isDryRun: true });
    expect(node.fake.calls.filter((call) => call.startsWith("exec"))).toEqual([]);
  });
});

describe("a stack that was handed over", () => {
  const CNI = `manifests: [{name: cni, files: [{name: a.yaml, content: "{apiVersion: v1, kind: Namespace, metadata: {name: a}}"}]}]\n`;
  const WITH_HANDOVER = `${BEFORE}network: {cni: custom, handover: {mode: manual, stack: cni}}\n${CNI}`;
  const handedOver = (): ApplyTestNode => {
    const node = createApplyTestNode(WITH_HANDOVER);
    node.state().handover.finish({ stack: "cni", keptAt: "/var/lib/k0s/handed-over/cni", atMs: 1 });
    node.fake.drop("/var/lib/k0s/manifests/cni/a.yaml");
    node.fake.sync();
    return node;
  };
  const file = "/var/lib/k0s/manifests/cni/a.yaml";

  test("is not written again by an apply of something else", async () => {
    const node = handedOver();
    expect(await post(node, WITH_HANDOVER + ADDON.slice(BEFORE.length))).toMatchObject({
      answer: { status: "reconciled" },
    });
    expect(node.fake.text(file)).toBeUndefined();
  });

  test("cannot be edited: the 409 names it and nothing is written", async () => {
    const node = handedOver();
    const refused = await post(node, WITH_HANDOVER.replace("name: a}}", "name: a, labels: {a: b}}}"));
    expect(refused).toMatchObject({
      status: 409,
      body: { reason: "handed-over", error: expect.stringContaining("manifests[cni] was handed over to GitOps") },
    });
    expect(node.state().operations.list()).toEqual([]);
  });

  test("can be dropped without a restart, and cannot be added back", async () => {
    const node = handedOver();
    const without = `${BEFORE}network: {cni: custom}\n`;
    expect(await post(node, without)).toMatchObject({ answer: { status: "reconciled", restarted: [], files: [] } });
    expect(node.state().baseline.get()?.document.text).toBe(without);
    expect(node.fake.calls.some((call) => call.startsWith("systemd.restart"))).toBe(false);
    expect(await post(node, WITH_HANDOVER)).toMatchObject({ status: 409, body: { reason: "handed-over" } });
  });
});
