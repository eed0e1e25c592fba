import { afterEach, describe, expect, setDefaultTimeout, test } from "bun:test";
import { parse } from "yaml";
import { parseDocument } from "../../config/load.ts";
import { k0sInstallArgv } from "../../k0s/argv.ts";
import { parseK0sUnitCommand } from "../../k0s/parse.ts";
import { API_SERVER_TRUST_FILE } from "../../k0s/paths.ts";
import { isSameUnitCommand, unitCommandFromInstallArgv } from "../../k0s/unit.ts";
import type { AppliedConfigBaseline } from "../../state/model.ts";
import type { FakeHost } from "../../test/support/fake-host.ts";
import { MachineDied } from "../../test/support/fake-host.ts";
import { k0sError, k0sOf } from "../../test/support/fake-k0s.ts";
import { type ApplyTestNode, createApplyTestNode, cleanUpApplyTestNodes } from "../../test/support/apply-test-node.ts";
import { TEST_CA_PEM } from "../../test/fuzz/secrets.ts";
import { recoverInterruptedApplies } from "../recover.ts";
import { RENDER_VERSION } from "../render-version.ts";
import { rerenderIfNeeded } from "./rerender.ts";
import { sha256Of } from "../../lib/core/sha256.ts";
import { makePathUnreadable } from "../../test/support/unreadable-path.ts";
import { undoDirectory } from "../undo/model.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);
afterEach(cleanUpApplyTestNodes);

const CONFIG = "/etc/k0s/k0s.yaml";
const SITE = "/var/lib/k0s/manifests/site/ns.yaml";
const TIMER = "/etc/systemd/system/corium-upgrade.timer";
const DOCUMENT = `role: single
node: {name: n1}
upgrades: {automatic: download, source: {url: https://localhost/corium}}
manifests:
  - name: site
    files: [{name: ns.yaml, content: "apiVersion: v1\\nkind: Namespace\\nmetadata: {name: site}\\n"}]
`;
const OLD = "# of the old renderer\n";
const UNIT = "/etc/systemd/system/k0scontroller.service";
const unitWith = (flags: string): string =>
  `[Service]\nStartLimitBurst=10\nExecStart=/usr/bin/k0s controller ${flags}\nRestart=always\n`;
/** The flags with which the previous release installed k0s. */
const OLD_FLAGS = "--config=/etc/k0s/k0s.yaml";
const OLD_UNIT = unitWith(OLD_FLAGS);

interface UpgradedNode extends ApplyTestNode {
  /** The file contents as this release renders them. */
  readonly now: ReadonlyMap<string, string>;
  readonly run: () => ReturnType<typeof rerenderIfNeeded>;
}

/** Returns true if the k0s unit has the command that this release wants. */
function hasCurrentCommand(node: Pick<ApplyTestNode, "fake" | "state">): boolean {
  const { document } = parseDocument(baselineOf(node).document.text, { nowMs: 0 });
  const argv = document === undefined ? null : k0sInstallArgv(document, {}, true);
  const found = parseK0sUnitCommand(node.fake.text(UNIT) ?? "");
  return found.ok && argv !== null && isSameUnitCommand(found.value, unitCommandFromInstallArgv(argv));
}

/**
 * Creates a node on its first boot of this release, with files rendered by the previous release and k0s not started
 * yet.
 */
function createUpgradedNode(changed: readonly string[], document = DOCUMENT): UpgradedNode {
  const node = createApplyTestNode(document);
  const now = new Map(changed.map((path) => [path, node.fake.text(path) ?? ""]));
  const baseline = baselineOf(node);
  const rendered: Record<string, string> = { ...baseline.rendered };
  for (const path of changed) {
    putPersistent(node.fake, path, OLD);
    rendered[path] = sha256Of(OLD);
  }
  node.state().baseline.set({ ...baseline, rendered, renderVersion: RENDER_VERSION - 1 });
  putPersistent(node.fake, UNIT, OLD_UNIT);
  const k0s = node.fake.unitTable.get("k0scontroller.service");
  if (k0s !== undefined) k0s.activeState = "inactive";
  node.fake.sync();
  return { ...node, now, run: () => rerenderIfNeeded({ ...node.dependencies, state: node.state() }) };
}

const baselineOf = (node: Pick<ApplyTestNode, "state">): AppliedConfigBaseline => {
  const baseline = node.state().baseline.get();
  if (baseline === undefined) throw new Error("no baseline");
  return baseline;
};

function putPersistent(fake: FakeHost, path: string, content: string): void {
  fake.put(path, content);
  if (path.startsWith("/etc/")) fake.put(`/var/lib/corium${path}`, content);
}

const operations = (node: ApplyTestNode): readonly string[] =>
  node
    .state()
    .operations.list()
    .map(({ kind, phase }) => `${kind} ${phase}`);

test("rewrites k0s's files and timers once, in an operation that the node starts itself", async () => {
  const node = createUpgradedNode([CONFIG, SITE, TIMER]);
  expect(await node.run()).toBe("succeeded");
  for (const path of [CONFIG, SITE, TIMER]) expect(node.fake.text(path)).toBe(node.now.get(path) ?? "");
  const baseline = baselineOf(node);
  expect([baseline.renderVersion, baseline.k0sVersion]).toEqual([RENDER_VERSION, "v1.36.3+k0s.2"]);
  expect(baseline.rendered[CONFIG]).toBe(sha256Of(node.now.get(CONFIG) ?? ""));
  expect(operations(node)).toEqual(["render succeeded"]);
  expect(node.state().operations.list()[0]?.requester).toEqual({ kind: "document" });
  const calls = node.fake.calls.length;
  expect(await node.run()).toBeUndefined();
  expect(node.fake.calls.length).toBe(calls);
  // The re-render does not start k0s. systemd starts it afterwards.
  expect(node.fake.calls.filter((call) => /start k0s/.test(call))).toEqual([]);
});

test("leaves the API server's own audit and admission files in place", async () => {
  const extraArgs = { "audit-policy-file": "/usr/share/audit.yaml", "admission-control-config-file": "/srv/psa.yaml" };
  const node = createUpgradedNode(
    [CONFIG],
    `${DOCUMENT}k0s: ${JSON.stringify({ patch: { spec: { api: { extraArgs } } } })}\n`,
  );
  node.fake.put("/srv/psa.yaml", "the site's own");
  expect(await node.run()).toBe("succeeded");
  const rendered: Record<string, string> = parse(node.fake.text(CONFIG) ?? "").spec.api.extraArgs;
  expect(Object.fromEntries(Object.entries(rendered).filter(([name]) => /^a(?:udit|dmission)/.test(name)))).toEqual(
    extraArgs,
  );
  expect(node.fake.text("/srv/psa.yaml")).toBe("the site's own");
  expect(node.fake.paths("/etc").filter((path) => /audit|admission/.test(path))).toEqual([]);
});

test("gives the API server the trusted certificates that an older release kept from it", async () => {
  const dropIn = `${UNIT}.d/60-corium-outbound.conf`;
  const node = createUpgradedNode([dropIn], `${DOCUMENT}trust: {certificates: [${JSON.stringify(TEST_CA_PEM)}]}\n`);
  const { [API_SERVER_TRUST_FILE]: _, ...rendered } = baselineOf(node).rendered;
  node.state().baseline.set({ ...baselineOf(node), rendered });
  await node.fake.files.remove(API_SERVER_TRUST_FILE);
  expect(await node.run()).toBe("succeeded");
  expect(node.fake.text(API_SERVER_TRUST_FILE)).toContain(TEST_CA_PEM.trim());
  expect(node.fake.text(dropIn)).toContain("SSL_CERT_DIR=/etc/ssl/certs:/etc/k0s/trust\n");
  expect(baselineOf(node).renderVersion).toBe(RENDER_VERSION);
});

test("re-renders a manifest that contains text resembling a secret placeholder", async () => {
  const node = createUpgradedNode([SITE], DOCUMENT.replace("kind: Namespace", "kind: Namespace # <secret:token>"));
  expect(await node.run()).toBe("succeeded");
  expect(node.fake.text(SITE)).toContain("kind: Namespace # <secret:token>");
});

test("updates the k0s arguments and keeps the rest of the unit", async () => {
  const node = createUpgradedNode([CONFIG]);
  expect(hasCurrentCommand(node)).toBe(false);
  expect(await node.run()).toBe("succeeded");
  expect(hasCurrentCommand(node)).toBe(true);
  expect(node.fake.text(UNIT)?.replace(/^ExecStart=.*$/m, "")).toBe(OLD_UNIT.replace(/^ExecStart=.*$/m, ""));
  expect(node.fake.text(`/var/lib/corium${UNIT}`)).toBe(node.fake.text(UNIT) ?? "");
  expect(node.fake.calls).toContain("systemd.daemonReload");
  // k0s wrote the unit, so it has no recorded digest and does not count as a manual edit.
  expect(baselineOf(node).rendered[UNIT]).toBeUndefined();
  expect(node.fake.paths("/var/lib/corium/by-hand")).toEqual([]);
});

test.each([
  ["autopilot,update-prober", "v1", "yes"],
  ["update-prober", "autopilot.k0sproject.io/v1beta2", undefined],
])("disables %s on an older controller whose manifest uses %s", async (disabled, apiVersion, recorded) => {
  const document = DOCUMENT.replace("apiVersion: v1", `apiVersion: ${apiVersion}`);
  const node = createUpgradedNode([CONFIG], document.replace("name: n1", "name: n1, kubelet: {maxPods: 50}"));
  putPersistent(node.fake, UNIT, unitWith(`${OLD_FLAGS} --disable-components=update-prober --single=true`));
  expect(await node.run()).toBe("succeeded");
  for (const path of [UNIT, `${UNIT}.d/60-corium-kubelet.conf`])
    expect(node.fake.text(path)).toContain(` --disable-components=${disabled} `);
  expect(node.fake.paths("/var/lib/corium/by-hand")).toEqual([]);
  // After a rollback, 0.2.2 derives the command that it expects from this key.
  expect(node.state().meta.get("autopilot-off")).toBe(recorded);
});

test("keeps hand-added k0s arguments if the unit needs no change, and otherwise saves a copy of the unit", async () => {
  const changed = createUpgradedNode([CONFIG]);
  putPersistent(changed.fake, UNIT, unitWith(`${OLD_FLAGS} --debug=true`));
  expect(await changed.run()).toBe("succeeded");
  expect(hasCurrentCommand(changed)).toBe(true);
  const copies = changed.fake.paths("/var/lib/corium/by-hand").map((path) => changed.fake.text(path));
  expect(copies).toEqual([unitWith(`${OLD_FLAGS} --debug=true`)]);

  const same = createUpgradedNode([CONFIG]);
  await same.run();
  const editedUnit = (same.fake.text(UNIT) ?? "").replace(" --", " --debug=true --");
  const again = createUpgradedNode([CONFIG]);
  putPersistent(again.fake, UNIT, editedUnit);
  expect(await again.run()).toBe("succeeded");
  expect(again.fake.text(UNIT)).toBe(editedUnit);
});

test("leaves a missing or foreign unit alone and still writes the files", async () => {
  for (const unit of [undefined, "[Service]\n# mine\n"]) {
    const node = createUpgradedNode([CONFIG]);
    if (unit === undefined) node.fake.drop(UNIT);
    else putPersistent(node.fake, UNIT, unit);
    expect(await node.run()).toBe("succeeded");
    expect([node.fake.text(UNIT), node.fake.text(CONFIG)]).toEqual([unit, node.now.get(CONFIG)]);
  }
});

test("does not re-render until an interrupted apply is rolled back", async () => {
  const node = createUpgradedNode([CONFIG]);
  const record = {
    operation: "cut",
    atMs: 1,
    state: "open",
    files: [{ path: CONFIG, before: { mode: 0o600, copy: "/var/lib/corium/undo/cut/0" }, after: "x" }],
    newFolders: [],
    restarts: [],
    timers: { gone: [], wanted: [] },
    knownTimers: [],
    documentSha256: "x",
  };
  node.fake.put("/var/lib/corium/undo/cut/record.json", JSON.stringify(record));
  expect(await node.run()).toBeUndefined();
  expect([node.fake.text(CONFIG), node.fake.text(UNIT), operations(node)]).toEqual([OLD, OLD_UNIT, []]);
  node.fake.put("/var/lib/corium/undo/cut/0", OLD);
  expect((await recoverInterruptedApplies(node.dependencies)).ok).toBe(true);
  expect(await node.run()).toBe("succeeded");
  expect(hasCurrentCommand(node)).toBe(true);
});

test("restores the files if the database write fails", async () => {
  const node = createUpgradedNode([CONFIG, SITE]);
  const state = node.state();
  const full = (): never => {
    throw new Error("database or disk is full");
  };
  const failing = { ...state, baseline: { ...state.baseline, set: full } };
  expect(await rerenderIfNeeded({ ...node.dependencies, state: failing })).toBe("failed");
  expect([node.fake.text(CONFIG), node.fake.text(SITE)]).toEqual([OLD, OLD]);
  expect(node.state().operations.list()[0]?.failureReason).toContain("disk is full");
});

test("writes k0s.yaml but leaves boot-time files, reports them and does not retry", async () => {
  const node = createUpgradedNode([CONFIG, "/etc/hosts"]);
  expect(await node.run()).toBe("succeeded");
  expect([node.fake.text("/etc/hosts"), node.fake.text(CONFIG)]).toEqual([OLD, node.now.get(CONFIG)]);
  expect(baselineOf(node).renderVersion).toBe(RENDER_VERSION - 1);
  expect(node.state().events.last().at(-1)?.message).toContain("files left pending: /etc/hosts");
  expect(await node.run()).toBeUndefined();
  expect(operations(node)).toEqual(["render succeeded"]);
});

test("does nothing for the same or an older render version, or while k0s is running", async () => {
  const same = createApplyTestNode(DOCUMENT);
  expect(await rerenderIfNeeded(same.dependencies)).toBeUndefined();
  expect(await rerenderIfNeeded({ ...same.dependencies, renderVersion: RENDER_VERSION - 1 })).toBeUndefined();
  expect(same.fake.calls).toEqual([]);
  const running = createUpgradedNode([CONFIG]);
  const k0s = running.fake.unitTable.get("k0scontroller.service");
  if (k0s !== undefined) k0s.activeState = "active";
  expect(await running.run()).toBeUndefined();
  expect(running.fake.text(CONFIG)).toBe(OLD);
});

test("saves a hand-edited file before replacing it, and leaves one whose rendering is unchanged", async () => {
  const node = createUpgradedNode([CONFIG]);
  putPersistent(node.fake, CONFIG, "mine\n");
  putPersistent(node.fake, TIMER, "mine too\n");
  expect(await node.run()).toBe("succeeded");
  expect(node.fake.text(CONFIG)).toBe(node.now.get(CONFIG) ?? "");
  expect(node.fake.text(TIMER)).toBe("mine too\n");
  const copies = node.fake.paths("/var/lib/corium/by-hand");
  expect(copies.map((path) => node.fake.text(path))).toEqual(["mine\n"]);
});

test("changes nothing and fails the operation if k0s rejects the new config", async () => {
  const node = createUpgradedNode([CONFIG]);
  k0sOf(node.fake).on("config validate", k0sError("spec.x"));
  expect(await node.run()).toBe("failed");
  expect([node.fake.text(CONFIG), baselineOf(node).renderVersion]).toEqual([OLD, RENDER_VERSION - 1]);
  expect(operations(node)).toEqual(["render failed"]);
});

test("waits for a late data disk, and writes nothing under one that never mounts", async () => {
  const disk = `${DOCUMENT}disks: [{name: data, device: /dev/vdb, filesystem: ext4, mountPoint: /var/lib/k0s}]\n`;
  const never = createUpgradedNode([CONFIG, SITE], disk);
  expect(await never.run()).toBe("succeeded");
  expect([never.fake.text(SITE), never.fake.text(CONFIG)]).toEqual([OLD, never.now.get(CONFIG)]);
  const late = createUpgradedNode([SITE], disk);
  const { clock } = late.fake;
  const sleep = clock.sleep.bind(clock);
  Object.assign(clock, {
    sleep: async (ms: number) => {
      await sleep(ms);
      await late.fake.systemd.start("var-lib-k0s.mount");
    },
  });
  expect(await late.run()).toBe("succeeded");
  expect(late.fake.text(SITE)).toBe(late.now.get(SITE) ?? "");
});

describe("a power loss", () => {
  /**
   * Cuts the power at a host call, then reboots, recovers and retries the re-render. Returns true if the first attempt
   * finished before that call.
   */
  async function losePowerAt(call: number, when: "before" | "during" | "after"): Promise<boolean> {
    const node = createUpgradedNode([CONFIG, SITE, TIMER]);
    node.fake.dieAt(call, when);
    let hasCompleted = false;
    try {
      await node.run();
      hasCompleted = true;
    } catch (error) {
      if (!(error instanceof MachineDied)) throw error;
    }
    node.fake.boot();
    const k0s = node.fake.unitTable.get("k0scontroller.service");
    if (k0s !== undefined) k0s.activeState = "inactive";
    const again = node.reopen();
    expect((await recoverInterruptedApplies(again)).ok).toBe(true);
    const between = baselineOf(node);
    const matchesBaseline = [CONFIG, SITE, TIMER].map(
      (path) => sha256Of(node.fake.text(path) ?? "") === between.rendered[path],
    );
    const isNew = between.renderVersion === RENDER_VERSION;
    const unit = isNew ? hasCurrentCommand(node) : node.fake.text(UNIT) === OLD_UNIT;
    expect([call, when, matchesBaseline, unit]).toEqual([call, when, [true, true, true], true]);
    expect(node.state().operations.running()).toBeUndefined();
    await rerenderIfNeeded({ ...again, state: node.state() });
    for (const path of [CONFIG, SITE, TIMER]) expect([call, node.fake.text(path)]).toEqual([call, node.now.get(path)]);
    expect([call, hasCurrentCommand(node)]).toEqual([call, true]);
    expect(baselineOf(node).renderVersion).toBe(RENDER_VERSION);
    return hasCompleted;
  }

  test("at any host call leaves files that match the baseline, and the next start completes the re-render", async () => {
    let powerLosses = 0;
    for (const when of ["before", "during", "after"] as const) {
      for (let call = 1; !(await losePowerAt(call, when)); call += 1) powerLosses += 1;
    }
    expect(powerLosses).toBeGreaterThan(30);
  });
});

test("rewrites nothing if it cannot tell whether a rollback is unfinished", async () => {
  const node = createUpgradedNode([CONFIG]);
  makePathUnreadable(node.fake, undoDirectory("/var/lib/corium"));
  expect([await node.run(), operations(node)]).toEqual([undefined, []]);
});
