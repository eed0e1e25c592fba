import { describe, expect, setDefaultTimeout, test } from "bun:test";
import type { ConfigReason } from "../../api/wire.ts";
import { renderExpectedFilesAndUnits } from "../../apply/expected.ts";
import { ensureFingerprintKey } from "../../apply/fingerprint-key.ts";
import { hashRenderInputs, computeSecretFingerprints } from "../../apply/input-hash.ts";
import { RENDER_VERSION } from "../../apply/render-version.ts";
import type { Document } from "../../config/document.ts";
import { parseDocument } from "../../config/load.ts";
import { nodePaths } from "../../lib/core/paths.ts";
import { Secret } from "../../lib/core/secret.ts";
import type { AppliedConfigBaseline } from "../../state/model.ts";
import { createInMemoryState, type NodeStateStore } from "../../state/open.ts";
import { type FakeHost, fakeHost } from "../../test/support/fake-host.ts";
import {
  RAID_NODE_DOCUMENT,
  createFakeBootstrapServices,
  createFirstBootMachine,
} from "../../test/support/first-boot.ts";
import { recordBaseline } from "../../test/support/in-service.ts";
import { runBootstrap } from "../first-boot/bootstrap.ts";
import { type ObservedNodeFacts, createConfigStatusReader, type ConfigStatusDependencies } from "./config-status.ts";
import { sha256Of } from "../../lib/core/sha256.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);

const paths = nodePaths();
const K0S_YAML = "/etc/k0s/k0s.yaml";
const K0S = "v1.36.3+k0s.2";
const PASS = "s3cret-1";

const ADDON = `addons:
  - name: metallb
    chart: oci://r.example.com/metallb
    namespace: metallb-system
    values: { speaker: { password: addon-word } }
`;
const HA = `role: controller
cluster: { name: shop, endpoint: 192.0.2.9 }
node: { name: n1 }
ha:
  enabled: true
  virtualIP: 192.0.2.9/24
  interface: eno1
  authPassFrom: { file: /etc/corium/vrrp }
`;
const PLAIN = "role: single\nnode: { name: n1 }\n";
const MANIFEST = `manifests:
  - name: site
    files:
      - name: login.yaml
        content: |
          apiVersion: v1
          kind: Secret
          metadata: { name: login, namespace: default }
          stringData: { user: in-the-manifest }
`;

interface TestNode {
  readonly host: FakeHost;
  readonly state: NodeStateStore;
  readonly look: (facts?: Partial<ObservedNodeFacts>) => Promise<readonly ConfigReason[]>;
  readonly found: () => Promise<string>;
}

function documentOf(text: string): Document {
  const { document, findings } = parseDocument(text, { nowMs: 0 });
  if (document === undefined) throw new Error(JSON.stringify(findings));
  return document;
}

/** Creates a node in service with this document, with all files and units as they were rendered. */
function createNode(
  text: string,
  more: Partial<AppliedConfigBaseline> & Pick<ConfigStatusDependencies, "renderVersion"> = {},
): TestNode {
  const { renderVersion, ...recorded } = more;
  const state = createInMemoryState();
  const host = fakeHost({ files: { "/etc/corium/vrrp": `${PASS}\n`, [paths.config]: text } });
  const document = documentOf(text);
  const facts = { hostname: "n1", machineId: "m", addresses: recorded.addresses ?? {} };
  const { files, units } = renderExpectedFilesAndUnits({ document, node: facts, owned: [] });
  const rendered: Record<string, string> = {};
  for (const { path, content, mode } of files.values()) {
    const filled = content.replace(/<secret:ha\.authPassFrom>/, PASS);
    host.put(path, filled, { mode });
    rendered[path] = sha256Of(filled);
  }
  for (const unit of units) {
    const active = { activeState: "active", subState: "running", loadState: "loaded", isEnabled: true };
    host.unitTable.set(unit, { ...active, restarts: 0, result: "success", mainPid: 9, journal: [] });
  }
  const field = "ha.authPassFrom";
  const fingerprintKey = ensureFingerprintKey(state.meta, host.random);
  const known = text.includes(field.slice(3)) ? new Map([[field, new Secret(field, PASS)]]) : new Map<string, Secret>();
  recordBaseline(state, text, {
    rendered,
    k0sVersion: K0S,
    renderVersion: RENDER_VERSION,
    secretFingerprints: computeSecretFingerprints(known, fingerprintKey),
    ...recorded,
  });
  const read = createConfigStatusReader({
    host,
    paths,
    state,
    ...(renderVersion === undefined ? {} : { renderVersion }),
  });
  const all: ObservedNodeFacts = { hostname: "n1", k0sVersion: K0S, arrays: [], mounts: [], links: [], addresses: [] };
  return {
    host,
    state,
    look: async (changed = {}) => (await read({ ...all, ...changed })).reasons,
    found: async () => (await read(all)).state,
  };
}

const codes = (reasons: readonly ConfigReason[]): readonly string[] =>
  reasons.map(({ code, class: effect }) => (effect === undefined ? code : `${code} ${effect}`));

test("reports a recorded document that this release rejects as pending", async () => {
  const { state, look, found, host } = createNode(PLAIN);
  const text = `${PLAIN}flavour: mint\n`;
  recordBaseline(state, text, { k0sVersion: K0S, renderVersion: RENDER_VERSION, rendered: {}, secretFingerprints: {} });
  host.put(paths.config, text);
  const [reason, ...more] = await look();
  expect([await found(), more]).toEqual(["pending", []]);
  expect(reason).toMatchObject({ code: "renderer-changed", class: "unsupported" });
  expect(reason?.message).toContain("the node's running document is invalid for this release (");
  expect(reason?.message).toContain("flavour");
});

test("reports a renderer change for a manifest that contains text resembling a secret placeholder", async () => {
  const path = "/var/lib/k0s/manifests/site/ns.yaml";
  const content = JSON.stringify("{apiVersion: v1, kind: Namespace, metadata: {name: a}} # <secret:a>\n");
  const text = `${PLAIN}manifests: [{name: site, files: [{name: ns.yaml, content: ${content}}]}]\n`;
  const { state, host, look } = createNode(text, { renderVersion: RENDER_VERSION + 1 });
  const recorded = state.baseline.get();
  if (recorded === undefined) throw new Error("no baseline");
  host.put(path, "old\n");
  state.baseline.set({ ...recorded, rendered: { ...recorded.rendered, [path]: sha256Of("old\n") } });
  expect(await look()).toMatchObject([{ code: "renderer-changed", message: expect.stringContaining(path) }]);
});

test("reports a node without a baseline as unconfigured", async () => {
  const state = createInMemoryState();
  const read = createConfigStatusReader({ host: fakeHost(), paths, state });
  expect(await read({ hostname: "n1", arrays: [], mounts: [], links: [] })).toEqual({
    state: "unconfigured",
    reasons: [],
  });
});

describe("pending", () => {
  const reasonsAfterEdit = async (before: string, after: string): Promise<readonly ConfigReason[]> => {
    const node = createNode(before);
    expect(await node.look()).toEqual([]);
    node.host.put(paths.config, after);
    return node.look();
  };

  test.each([
    ["an add-on restarts k0s", PLAIN, PLAIN + ADDON, "restarts-k0s", "addons[metallb]"],
    ["a timer restarts nothing", PLAIN, `${PLAIN}upgrades: { automatic: download }\n`, "reboot-free", "upgrades"],
    ["the node's name is fixed at installation", PLAIN, PLAIN.replace("n1", "n2"), "install-time-only", "node.name"],
    ["no apply can remove an add-on", PLAIN + ADDON, PLAIN, "unsupported", "addons[metallb]"],
  ])("reports what applying an edited document would require: %s", async (_what, before, after, effect, named) => {
    const reasons = await reasonsAfterEdit(before, after);
    expect(codes(reasons)).toEqual([`document-edited ${effect}`]);
    expect(reasons[0]?.message).toContain(named);
    expect(reasons[0]?.path).toBe(paths.config);
  });

  test("reports an invalid document with its first problem", async () => {
    const [reason] = await reasonsAfterEdit(PLAIN, `${PLAIN}rolle: worker\n`);
    expect(codes(reason === undefined ? [] : [reason])).toEqual(["document-edited unsupported"]);
    expect(reason?.message).toContain("is invalid");
    expect(reason?.message).toContain("rolle");
  });

  test("stays in sync when only comments, order or quoting change", async () => {
    const node = createNode(PLAIN);
    node.host.put(paths.config, "# tidied up\nnode:\n  name: 'n1'\nrole: single\n");
    expect([await node.found(), await node.look()]).toEqual(["in-sync", []]);
  });

  test("reports a deleted document file, but not one that never existed", async () => {
    const node = createNode(PLAIN);
    node.host.drop(paths.config);
    expect(codes(await node.look())).toEqual(["document-edited reboot-free"]);
    const stored = node.state.documents.add({
      text: PLAIN,
      atMs: 1,
      requester: { kind: "document" },
      origin: "corium.config=https://example.com/n1.yaml",
    });
    const baseline = node.state.baseline.get();
    if (baseline !== undefined) node.state.baseline.set({ ...baseline, document: stored });
    expect(await node.look()).toEqual([]);
  });

  test("reports changed content of a secret file, but not a new mtime or a missing file", async () => {
    const node = createNode(HA);
    node.host.put("/etc/corium/vrrp", `${PASS}\n`, { mtimeMs: 5 });
    expect(await node.look()).toEqual([]);
    node.host.drop("/etc/corium/vrrp");
    expect(await node.look()).toEqual([]);
    node.host.put("/etc/corium/vrrp", "another!\n");
    const [reason] = await node.look();
    expect(codes(reason === undefined ? [] : [reason])).toEqual(["secret-changed restarts-k0s"]);
    expect(reason?.message).not.toContain("another!");
  });

  test("ignores a secret that only the first boot needs", async () => {
    const node = createNode(`${PLAIN.replace("single", "worker")}join: { tokenFrom: { file: /etc/corium/token } }\n`);
    node.host.put("/etc/corium/token", "spent\n");
    expect(codes(await node.look())).not.toContain("secret-changed");
  });

  test("reports a different k0s version and a lost address", async () => {
    expect(codes(await createNode(PLAIN).look({ k0sVersion: "v1.37.0+k0s.0" }))).toEqual(["k0s-version restarts-k0s"]);
    const moved = createNode(PLAIN, { addresses: { nodeIp: "192.0.2.2" } });
    expect(codes(await moved.look({ addresses: ["192.0.2.77"] }))).toEqual(["address-changed unsupported"]);
    expect(await moved.look({ addresses: undefined })).toEqual([]);
  });

  test("reports a handover that GitOps is ready for, and ignores its stack once it is done", async () => {
    const node = createNode(PLAIN + MANIFEST);
    const condition = { status: "True", reason: "Synced", message: "cctl handover n1 n2 n3", atMs: 1 } as const;
    node.state.handover.set({ ...condition, status: "False", reason: "Manual" });
    expect(await node.look()).toEqual([]);
    node.state.handover.set(condition);
    expect(codes(await node.look())).toEqual(["handover restarts-k0s"]);
    node.state.handover.finish({ stack: "site", keptAt: "/var/lib/corium/kept", atMs: 2 });
    node.host.drop("/var/lib/k0s/manifests/site/login.yaml");
    expect(await node.look()).toEqual([]);
  });

  test("lists the files that a new renderer writes differently, and reports drifted files separately", async () => {
    const newer = { renderVersion: RENDER_VERSION + 1 };
    const same = createNode(HA, newer);
    expect(codes(await same.look())).toEqual(["renderer-changed reboot-free"]);
    const node = createNode(PLAIN + MANIFEST, newer);
    const recorded = node.state.baseline.get();
    if (recorded === undefined) throw new Error("no baseline");
    const writeOldRendering = (path: string) => {
      node.host.put(path, "of the old renderer\n");
      const rendered = { ...recorded.rendered, [path]: sha256Of("of the old renderer\n") };
      node.state.baseline.set({ ...recorded, rendered, atMs: recorded.atMs + path.length });
    };
    writeOldRendering("/etc/hosts");
    const [reason] = await node.look();
    expect(codes(reason === undefined ? [] : [reason])).toEqual(["renderer-changed needs-reboot"]);
    expect(reason?.message).toContain("/etc/hosts");
    writeOldRendering(K0S_YAML);
    expect(codes(await node.look())).toEqual(["renderer-changed restarts-k0s", "file-changed"]);
    // /etc/hosts counts as changed: it still has the old renderer's content, but the baseline no longer records that.
    expect((await node.look())[1]?.path).toBe("/etc/hosts");
  });

  test("is pending exactly when the hash of the render inputs changes", async () => {
    const node = createNode(HA, { addresses: { nodeIp: "192.0.2.2" } });
    const fingerprintKey = ensureFingerprintKey(node.state.meta, node.host.random);
    const inputs = {
      document: documentOf(HA),
      secrets: node.state.baseline.get()?.secretFingerprints ?? {},
      fingerprintKey,
      addresses: { nodeIp: "192.0.2.2" },
      hostname: "n1",
      k0sVersion: K0S,
    };
    const recorded = hashRenderInputs(inputs);
    const here = { addresses: ["192.0.2.2"] };
    const reformatted = `# mine\n${HA}`;
    node.host.put(paths.config, reformatted);
    expect(hashRenderInputs({ ...inputs, document: documentOf(reformatted) })).toBe(recorded);
    expect(await node.look(here)).toEqual([]);
    const changed = HA + ADDON;
    node.host.put(paths.config, changed);
    expect(hashRenderInputs({ ...inputs, document: documentOf(changed) })).not.toBe(recorded);
    expect(codes(await node.look(here))).toEqual(["document-edited restarts-k0s"]);
    node.host.put(paths.config, HA);
    node.host.put("/etc/corium/vrrp", "other");
    const other = computeSecretFingerprints(new Map([["ha.authPassFrom", new Secret("x", "other")]]), fingerprintKey);
    expect(hashRenderInputs({ ...inputs, secrets: other })).not.toBe(recorded);
    expect(codes(await node.look(here))).toEqual(["secret-changed restarts-k0s"]);
  });
});

describe("drifted", () => {
  test("lists each manually changed file with its diff, and writes nothing", async () => {
    const node = createNode(PLAIN);
    const before = node.host.text(K0S_YAML) ?? "";
    node.host.put(K0S_YAML, before.replace("spec:", "spec:\n  telemetryByHand: true"));
    node.host.drop("/etc/hosts");
    const writes = node.host.calls.filter((call) => /write|remove|rename/.test(call)).length;
    const reasons = await node.look();
    expect(codes(reasons)).toEqual(["file-missing", "file-changed"]);
    expect(reasons[1]?.diff).toContain("+  telemetryByHand: true");
    expect(reasons[1]?.diff?.split("\n").filter((line) => /^[-+][^-+]/.test(line))).toHaveLength(1);
    expect(await node.found()).toBe("drifted");
    expect(node.host.calls.filter((call) => /write|remove|rename/.test(call))).toHaveLength(writes);
  });

  test("keeps secrets out of a diff: the original password, a replacement, and keys added by hand", async () => {
    const node = createNode(HA + ADDON);
    const before = node.host.text(K0S_YAML) ?? "";
    expect(before).toContain(PASS);
    node.host.put(K0S_YAML, `${before}# { authPass: typed-in, x: 1 }\nprivateKey: by-hand\n`);
    const [kept] = await node.look();
    expect(kept?.diff).toContain("+");
    for (const text of [PASS, "typed-in", "by-hand", "addon-word"]) expect(kept?.diff).not.toContain(text);
    node.host.put(K0S_YAML, before.replace(PASS, "typed-in"));
    const [typed] = await node.look();
    expect(typed?.diff).toMatch(/^-.*<secret:ha\.authPassFrom>/m);
    expect(typed?.diff).toMatch(/^\+.*authPass: .*hmac-sha256/m);
    for (const text of [PASS, "typed-in"]) expect(typed?.diff).not.toContain(text);
  });

  test("masks the values of a Secret manifest, and shows no diff if it is unparsable", async () => {
    const node = createNode(PLAIN + MANIFEST);
    const path = "/var/lib/k0s/manifests/site/login.yaml";
    const before = node.host.text(path) ?? "";
    expect(before).toContain("in-the-manifest");
    node.host.put(path, `${before}immutable: true\n`);
    const [masked] = await node.look();
    expect(masked?.diff).toContain("+immutable: true");
    expect(masked?.diff).not.toContain("in-the-manifest");
    node.host.put(path, `${before}broken: [\n`);
    const [broken] = await node.look();
    expect(broken).toMatchObject({ code: "file-changed", path });
    expect(broken).not.toHaveProperty("diff");
  });

  test("shows no diff for a file that is only a secret", async () => {
    const text = `${PLAIN.replace("single", "worker")}join: { tokenFrom: { file: /etc/corium/token } }\n`;
    const node = createNode(text);
    node.host.put("/etc/k0s/join-token", "somebody's\n");
    const [token] = await node.look();
    expect(token).toMatchObject({ code: "file-changed", path: "/etc/k0s/join-token" });
    expect(token).not.toHaveProperty("diff");
  });

  test("reports units that are stopped, disabled, masked or run a different command", async () => {
    const unit = async (change: Partial<NonNullable<ReturnType<FakeHost["unitTable"]["get"]>>>) => {
      const node = createNode(PLAIN);
      Object.assign(node.host.unitTable.get("k0scontroller.service") ?? {}, change);
      return (await node.look()).map(({ message }) => message);
    };
    expect(await unit({ activeState: "activating" })).toEqual([]);
    expect(await unit({ activeState: "inactive" })).toEqual(["k0scontroller.service is inactive, expected active"]);
    expect(await unit({ isEnabled: false })).toEqual(["k0scontroller.service is disabled, expected enabled"]);
    expect(await unit({ loadState: "masked" })).toEqual(["k0scontroller.service is masked"]);
    const node = createNode(PLAIN);
    const exec = (flags: string) =>
      `[Service]\nExecStart=/usr/bin/k0s controller --disable-components=update-prober --kubelet-root-dir=/var/lib/kubelet ${flags}\n`;
    node.host.put("/etc/systemd/system/k0scontroller.service", exec("--config=/etc/k0s/k0s.yaml --single=true"));
    expect(await node.look()).toEqual([]);
    node.host.put("/etc/systemd/system/k0scontroller.service", exec("--config=/root/other.yaml --single=true"));
    expect(codes(await node.look())).toEqual(["unit-changed"]);
  });

  test("reports changed arrays, mounts, links and hostname", async () => {
    const node = createNode(PLAIN);
    const array = { name: "data", state: "degraded", active: 1, expected: 2 };
    const reasons = await node.look({
      hostname: "n2",
      arrays: [array, { ...array, name: "fine", state: "healthy", active: 2 }],
      mounts: [
        { path: "/srv", mounted: false },
        { path: "/var/lib/k0s", mounted: true },
      ],
      links: [{ name: "wg0", up: false }],
    });
    expect(reasons.map(({ code, path }) => [code, path])).toEqual([
      ["array-changed", "data"],
      ["mount-changed", "/srv"],
      ["link-changed", "wg0"],
      ["hostname", undefined],
    ]);
  });

  test("ignores half-written files while an apply runs", async () => {
    const node = createNode(PLAIN);
    node.host.put(K0S_YAML, "half of the new one\n");
    const started = node.state.operations.begin({ kind: "apply", requester: { kind: "local" }, version: "1", atMs: 1 });
    if (!started.ok) throw new Error("busy");
    expect(await node.look()).toEqual([]);
    node.state.operations.end(started.value.id, { phase: "failed", failureReason: "x" }, 2);
    expect(codes(await node.look())).toEqual(["file-changed"]);
  });

  test.each(["upgrade", "restore"] as const)("a stopped k0s is not drift during the operation %s", async (kind) => {
    const node = createNode(PLAIN);
    Object.assign(node.host.unitTable.get("k0scontroller.service") ?? {}, { activeState: "inactive" });
    const started = node.state.operations.begin({ kind, requester: { kind: "local" }, version: "1", atMs: 1 });
    if (!started.ok) throw new Error("busy");
    expect(await node.look()).toEqual([]);
    node.state.operations.end(started.value.id, { phase: "failed", failureReason: "x" }, 2);
    expect(codes(await node.look())).toEqual(["unit-changed"]);
  });

  test("does not render or compare again until something changes", async () => {
    const node = createNode(PLAIN);
    let key = 0;
    const meta = {
      ...node.state.meta,
      get: (name: Parameters<NodeStateStore["meta"]["get"]>[0]) => {
        if (name === "fingerprint-key") key += 1;
        return node.state.meta.get(name);
      },
    };
    const read = createConfigStatusReader({ host: node.host, paths, state: { ...node.state, meta } });
    const facts: ObservedNodeFacts = { hostname: "n1", arrays: [], mounts: [], links: [] };
    node.host.put(K0S_YAML, "x: 1\n");
    const [first, second] = [await read(facts), await read(facts)];
    // The fingerprint key is read once for each time the document is parsed and rendered.
    expect([key, second]).toEqual([1, first]);
    const diffs = [first, second].map(({ reasons }) => reasons[0]?.diff);
    expect(diffs[0]).toBeDefined();
  });
});

describe("after a first boot", () => {
  /** Runs the real bootstrap, so the array, filesystem and mount have the UUIDs that it chose. */
  async function bootstrappedNode(more: { readonly renderVersion?: number } = {}, text = RAID_NODE_DOCUMENT) {
    const of = createFirstBootMachine(text, { "/etc/corium/config.yaml": text, "/etc/corium/password": "the first" });
    expect(await runBootstrap(createFakeBootstrapServices(of))).toBe(0);
    const { host, state } = of;
    const read = createConfigStatusReader({ host, paths, state, ...more });
    const hostname = host.text("/proc/sys/kernel/hostname")?.trim() ?? "";
    const k0sVersion = state.baseline.get()?.k0sVersion;
    return { of, look: () => read({ hostname, k0sVersion, arrays: [], mounts: [], links: [], addresses: undefined }) };
  }

  test("does not report proxy and registry passwords as drift, and reports a changed password file as pending", async () => {
    const login = "user: me, passwordFrom: { file: /etc/corium/password }";
    const text = `${RAID_NODE_DOCUMENT}proxy: { https: "http://p", ${login} }\nregistries: [{ host: r.net, ${login} }]\n`;
    const { of, look } = await bootstrappedNode({}, text);
    expect(await look()).toEqual({ state: "in-sync", reasons: [] });
    of.host.put("/etc/corium/password", "the second");
    expect(codes((await look()).reasons)).toEqual(["secret-changed restarts-k0s", "secret-changed reboot-free"]);
  });

  test("is in sync, and shows an exact diff for each file once it is changed", async () => {
    const { of, look } = await bootstrappedNode();
    expect(await look()).toEqual({ state: "in-sync", reasons: [] });
    const written = Object.keys(of.state.baseline.get()?.rendered ?? {});
    for (const part of ["mdadm.conf.d", ".mount", "k0s.yaml", ".timer", "hostname"]) {
      expect(written.some((path) => path.includes(part))).toBe(true);
    }
    for (const path of written) of.host.put(path, `${of.host.text(path) ?? ""}# by hand\n`);
    const { reasons } = await look();
    expect(reasons.map(({ path }) => path)).toEqual(written);
    for (const { path, diff } of reasons) {
      const changed = diff?.split("\n").filter((line) => /^[-+][^-+]/.test(line));
      expect([path, changed]).toEqual([path, ["+# by hand"]]);
    }
  });

  test("lists no files when a new renderer version produces the same output", async () => {
    const { look } = await bootstrappedNode({ renderVersion: RENDER_VERSION + 1 });
    const { reasons } = await look();
    expect(codes(reasons)).toEqual(["renderer-changed reboot-free"]);
    expect(reasons[0]?.message).toContain("produces the same files");
  });
});
