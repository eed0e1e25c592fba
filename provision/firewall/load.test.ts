/** Tests the firewall over a node's lifecycle, with a fake nft. */
import { afterEach, expect, test } from "bun:test";
import { recoverInterruptedApplies } from "../../apply/recover.ts";
import { RENDER_VERSION } from "../../apply/render-version.ts";
import { rerenderIfNeeded } from "../../apply/rerender/rerender.ts";
import type { ApplyRequest } from "../../apply/service/model.ts";
import { handleApplyRequest } from "../../apply/service/serve.ts";
import { confirmOrCancelApply } from "../../apply/waiting.ts";
import { formatNodeStatus } from "../../cctl/output/status.ts";
import { runBootstrap } from "../../supervisor/first-boot/bootstrap.ts";
import { cleanUpApplyTestNodes, createApplyTestNode } from "../../test/support/apply-test-node.ts";
import { type FakeHost, MachineDied } from "../../test/support/fake-host.ts";
import { FAKE_NFT_TABLE, fakeNft } from "../../test/support/fake-nft.ts";
import { createFakeBootstrapServices, createFirstBootMachine } from "../../test/support/first-boot.ts";
import { createTestStatusService, emptyStatusCollectors } from "../../test/support/status-fixture.ts";
import { readFirewallStatus } from "./load.ts";
import { FIREWALL_RULES_FILE } from "../../render/firewall/model.ts";

afterEach(cleanUpApplyTestNodes);

const OFFICE = "firewall: {operators: [198.51.100.0/24]}";
const HOME = "firewall: {operators: [203.0.113.7]}";
const OVERLAY = "wireguard: [{name: wg0, address: 10.9.0.1/24, generateKey: true}]";

const single = (blocks: string): string =>
  `role: single\n${blocks}\n${blocks.includes("firewall") ? "" : "firewall: {enabled: false}\n"}`;
const loadedOperators = (fake: FakeHost) =>
  /(?<=operators4.*elements = \{ )[\d.]+/s.exec(fake.text(FAKE_NFT_TABLE) ?? "")?.[0];

function createRunningNode(blocks = "") {
  const node = createApplyTestNode(single(blocks), undefined, { isInMemory: true });
  const dependencies = { ...node.dependencies, holdFor: () => new Promise<void>(() => {}) };
  const send = (next: string, more: Partial<ApplyRequest> = {}) =>
    handleApplyRequest(dependencies, {
      requester: { kind: "local" },
      acknowledgesPatch: true,
      isDryRun: false,
      text: single(next),
      ...more,
    });
  const apply = async (next: string, word: "confirm" | "take-back" = "confirm", isLocal = false) => {
    const response = await send(next, { confirmWithinMs: 60_000 });
    if (response.kind === "refused") return response;
    const decidedBy = { connection: 1, isFromNewCa: false, isLocal };
    return confirmOrCancelApply(dependencies, response.answer.operation ?? "", { word, decidedBy });
  };
  return { ...node, send, apply };
}

test("the first boot loads the rules before it starts k0s", async () => {
  const firstBoot = createFirstBootMachine(single(OFFICE));
  await runBootstrap(createFakeBootstrapServices(firstBoot));
  expect(await readFirewallStatus(firstBoot.host, undefined)).toEqual({ enabled: true, state: "loaded" });
  const calls = firstBoot.host.calls.filter((call) => /^exec (?:nft -f|\S*k0s install)/.test(call));
  expect(calls.map((call) => call.includes("nft"))).toEqual([true, false]);
});

test("turning the firewall on, changing it and turning it off each need confirmation", async () => {
  for (const [from, to] of [
    ["", OFFICE],
    [OFFICE, HOME],
    [OFFICE, ""],
  ] as const)
    expect(await createRunningNode(from).send(to)).toMatchObject({ body: { reason: "needs-confirmation" } });
});

test("the plan shows the rules and the rollback, and restarts nothing", async () => {
  expect(await createRunningNode().send(OFFICE, { isDryRun: true })).toMatchObject({
    answer: {
      fields: [{ path: "firewall.operators", class: "guarded" }],
      files: [{ path: FIREWALL_RULES_FILE, diff: expect.stringContaining("198.51.100.0/24") }],
      restarted: [],
      consequences: expect.arrayContaining([
        expect.stringContaining("changing the firewall may make the node unreachable"),
      ]),
    },
  });
});

test("the rules follow a port that k0s.patch moves, without a confirmation", async () => {
  const { send, fake } = createRunningNode(OFFICE);
  const patch = "k0s: {patch: {spec: {konnectivity: {agentPort: 8232}}}}";
  expect(await send(`${OFFICE}\n${patch}`)).toMatchObject({ answer: { status: "reconciled" } });
  expect(fake.text(FAKE_NFT_TABLE)).toContain("dport 8232");
});

test("a confirmed change stays loaded, and a canceled one is replaced by the previous rules", async () => {
  const { fake, apply } = createRunningNode();
  for (const [blocks, word, operators] of [
    [OFFICE, "take-back", undefined],
    [OFFICE, "confirm", "198.51.100.0"],
    [HOME, "take-back", "198.51.100.0"],
    ["", "take-back", "198.51.100.0"],
    [HOME, "confirm", "203.0.113.7"],
    ["", "confirm", undefined],
  ] as const) {
    await apply(blocks, word);
    expect([blocks, word, loadedOperators(fake)]).toEqual([blocks, word, operators]);
  }
});

test("new rules cannot be confirmed from the node itself, but their removal can", async () => {
  expect(await createRunningNode().apply(OFFICE, "confirm", true)).toMatchObject({ body: { reason: "not-in-reach" } });
  expect(await createRunningNode(OFFICE).apply("", "confirm", true)).toMatchObject({ kind: "answer" });
});

/** Makes nft refuse the rules that contain this text. */
const refuseRulesWith = (fake: FakeHost, text: string) =>
  fake.programs.set("nft", (request, host) =>
    request.stdinText.includes(text) ? { exitCode: 1, stderr: "Error: Out of memory\n" } : fakeNft(request, host),
  );

test("rules that fail to load are rolled back", async () => {
  const { fake, apply } = createRunningNode(OFFICE);
  refuseRulesWith(fake, "203.0.113.7");
  expect(await apply(HOME)).toMatchObject({ body: { error: expect.stringContaining("Out of memory") } });
  expect(loadedOperators(fake)).toBe("198.51.100.0");
});

test("a rollback that cannot load the old rules removes the new ones", async () => {
  const { fake, apply } = createRunningNode(OFFICE);
  refuseRulesWith(fake, "198.51.100.0");
  await apply(HOME, "take-back");
  expect(await readFirewallStatus(fake, undefined)).toEqual({ enabled: true, state: "not-loaded" });
});

test("after a power loss at any call, the loaded rules are those of the recorded document", async () => {
  const seen = new Set<string | undefined>();
  for (let call = 1, isOver = false; !isOver; call += 1) {
    const node = createRunningNode(OFFICE);
    const { fake } = node;
    fake.dieAt(call, "after");
    try {
      await node.apply(HOME);
      isOver = true;
    } catch (error) {
      if (!(error instanceof MachineDied)) throw error;
    }
    fake.boot();
    // corium-firewall.service loads whichever file it finds.
    await fake.exec({ argv: ["nft", "-f", "-"], stdin: fake.text(FIREWALL_RULES_FILE) ?? "" });
    expect((await recoverInterruptedApplies(node.reopen("another boot"))).ok).toBe(true);
    const recorded = /(?<=\[)[\d.]+/.exec(node.state().baseline.get()?.document.text ?? "")?.[0];
    expect([call, loadedOperators(fake)]).toEqual([call, recorded]);
    seen.add(recorded);
  }
  expect(seen.size).toBe(2);
}, 120_000);

test("an upgrade protects the overlay address of a node from before the firewall, and leaves nothing pending", async () => {
  const { fake, dependencies } = createRunningNode(OVERLAY);
  const { baseline } = dependencies.state;
  const current = baseline.get();
  if (current === undefined) throw new Error("the node has no baseline");
  const { [FIREWALL_RULES_FILE]: _, ...rendered } = current.rendered;
  baseline.set({ ...current, rendered, renderVersion: 4 });
  await fake.files.remove(FIREWALL_RULES_FILE);
  await fake.systemd.stop("k0scontroller.service");
  expect(await rerenderIfNeeded(dependencies)).toBe("succeeded");
  expect(fake.text(FAKE_NFT_TABLE)).toContain("ip daddr { 10.9.0.1 } drop");
  expect(await readFirewallStatus(fake, undefined)).toEqual({ enabled: false, state: "loaded" });
  // The upgrade also turns Autopilot off, in the command that this drop-in repeats.
  const { "/etc/systemd/system/k0scontroller.service.d/60-corium-kubelet.conf": __, ...others } = current.rendered;
  expect(baseline.get()).toMatchObject({ renderVersion: RENDER_VERSION, rendered: others });
});

test("a missing rules file or a failing nft is not reported as a loaded firewall", async () => {
  const { fake } = createRunningNode();
  expect(await readFirewallStatus(fake, undefined)).toBeUndefined();
  expect(await readFirewallStatus(fake, { enabled: true })).toEqual({ enabled: true, state: "not-loaded" });
  fake.programs.delete("nft");
  expect(await readFirewallStatus(fake, { enabled: true })).toEqual({ enabled: true, state: "unknown" });
});

test.each([
  ["loaded", true, []],
  ["not-loaded", false, ["firewall-changed"]],
  ["changed", false, ["firewall-changed"]],
  ["unknown", false, []],
] as const)("status, health and drift report rules that are %s", async (state, isHealthy, drift) => {
  const firewall = { enabled: true, state };
  const collectors = { ...emptyStatusCollectors, firewall: async () => firewall };
  const status = createTestStatusService(createRunningNode().state(), { collectors });
  const node = await status.node();
  expect(node.health.checks.find(({ name }) => name === "firewall")?.ok).toBe(isHealthy);
  expect(formatNodeStatus(node, (text) => text)).toContain(`firewall     enabled, rules ${state.replace("-", " ")}\n`);
  const codes = (await status.config()).reasons.map(({ code }) => code);
  expect(codes.filter((code) => code.startsWith("firewall"))).toEqual([...drift]);
  expect(node.config.reasons.filter((reason) => reason.startsWith("firewall"))).toHaveLength(drift.length);
});
