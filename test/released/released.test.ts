/** Nodes that an earlier release installed (README.md), at the first start of this one. */
import { afterEach, describe, expect, setDefaultTimeout, test } from "bun:test";
import { parse } from "yaml";
import { clusterDigest } from "../../apply/cluster-content.ts";
import { serveApply } from "../../apply/service/serve.ts";
import { RENDER_VERSION } from "../../apply/render-version.ts";
import { rerender } from "../../apply/rerender/rerender.ts";
import { takeSnapshot } from "../../apply/undo/undo.ts";
import { ANY_TIME, parseDocument } from "../../config/load.ts";
import { sha256Of } from "../../lib/core/sha256.ts";
import { type ConfigStatus, configReader } from "../../supervisor/status/config-status.ts";
import { recoverCutApplies } from "../../supervisor/operations/cut-apply.ts";
import { type ReleasedNode, switchOn } from "./node.ts";

/** For what hangs; no measure of a loaded machine, which is many times slower. */
setDefaultTimeout(120_000);

const CONFIG = "/etc/k0s/k0s.yaml";
const TIMER_SERVICE = "/etc/systemd/system/corium-upgrade.service";
const nodes: ReleasedNode[] = [];
afterEach(() => {
  for (const node of nodes.splice(0)) node.close();
});

function open(name: string): ReleasedNode {
  const node = switchOn(name);
  nodes.push(node);
  return node;
}

/** As `corium serve` does it, up to the start of k0s. */
async function start({ gate }: ReleasedNode): Promise<unknown> {
  const cut = { ...gate, paths: gate.paths as Parameters<typeof recoverCutApplies>[0]["paths"], say: () => undefined };
  await recoverCutApplies(cut, new AbortController().signal);
  return rerender(gate);
}

const unitOf = (name: string): string => (name === "worker" ? "k0sworker.service" : "k0scontroller.service");

async function differences(node: ReleasedNode): Promise<ConfigStatus> {
  const baseline = node.state.baseline.get();
  const look = configReader({ host: node.fake, paths: { config: "/etc/corium/config.yaml" }, state: node.state });
  return look({
    hostname: baseline?.hostname ?? "",
    k0sVersion: "v1.36.3+k0s.2",
    addresses: Object.values(baseline?.addresses ?? {}),
    arrays: [],
    mounts: [],
    links: [],
  });
}

interface Config {
  readonly spec: {
    readonly extensions?: { readonly helm: { readonly charts: readonly Readonly<Record<string, string>>[] } };
    readonly storage: unknown;
  };
}
const configOf = ({ fake }: ReleasedNode): Config => parse(fake.text(CONFIG) ?? "") as Config;

/** Helm gets the version out of quotes of its own. */
const addonsOf = (node: ReleasedNode): unknown =>
  configOf(node).spec.extensions?.helm.charts.map(({ name, chartname, namespace, version = "", values = "" }) => ({
    name,
    chartname,
    namespace,
    version: parse(version) as unknown,
    values: parse(values) as unknown,
  }));

describe.each(["founder", "joined", "worker", "alone"])("%s", (name) => {
  test("is rendered anew once, before k0s starts, and is in sync then", async () => {
    const node = open(name);
    const files = node.fake.paths("/etc").filter((path) => node.fake.node(path)?.kind === "file");
    const before = new Map(files.map((path) => [path, node.fake.text(path)]));
    expect(await start(node)).toBe("succeeded");
    const changed = files.filter((path) => node.fake.text(path) !== before.get(path));
    const unit = `/etc/systemd/system/${unitOf(name)}`;
    // A worker has no k0s.yaml, and its k0s is started as it was.
    expect(changed).toEqual(name === "worker" ? [] : [CONFIG, ...(name === "founder" ? [TIMER_SERVICE] : []), unit]);
    expect(node.fake.paths("/var/lib/corium/by-hand")).toEqual([]);
    expect(node.state.baseline.get()?.renderVersion).toBe(RENDER_VERSION);
    for (const unit of node.fake.unitTable.keys()) await node.fake.systemd.start(unit);
    expect(await differences(node)).toEqual({ state: "in-sync", reasons: [] });

    node.fake.boot();
    await node.fake.systemd.stop(unitOf(name));
    expect(await start(node)).toBeUndefined();
    expect(node.state.operations.list().map(({ kind, phase }) => [kind, phase])).toEqual([
      ["render", "succeeded"],
      ["bootstrap", "succeeded"],
    ]);
  });

  test("applying the document that it runs changes nothing", async () => {
    const node = open(name);
    await start(node);
    await node.fake.systemd.start(unitOf(name));
    const document = node.fake.text("/etc/corium/config.yaml") ?? "";
    const request = { text: document, requester: { kind: "local" }, ownPatch: false, isDryRun: false } as const;
    expect(await serveApply(node.gate, request)).toMatchObject({ answer: { status: "unchanged" } });
  });
});

test.each(["founder", "joined", "alone"])("%s has the add-ons and the storage that it had", async (name) => {
  const node = open(name);
  const seen = (): object => ({ addons: addonsOf(node), storage: configOf(node).spec.storage });
  const before = seen();
  expect(before).toMatchObject({
    addons: [{ name: "web", version: "1.2.3" }, ...(name === "alone" ? [] : [{ name: "db" }])],
  });
  await start(node);
  expect(seen()).toEqual(before);
});

test("an apply of the earlier release that power cut in the middle is taken back first, and then it is rendered anew", async () => {
  const [node, other] = [open("founder"), open("founder")];
  const { files } = node.fake;
  const begun = node.state.operations.begin({ kind: "apply", requester: { kind: "local" }, version: "0.1.0", atMs: 2 });
  if (!begun.ok) throw new Error("busy");
  const snapshot = await takeSnapshot(node.fake, {
    stateDir: "/var/lib/corium",
    operation: begun.value.id,
    plan: {
      files: [CONFIG, "/var/lib/k0s/manifests/late/a.yaml"].map((path) => {
        const file = { path, mode: 0o600, content: "half" };
        return { action: "write" as const, path, file, diff: "" };
      }),
    },
    restarts: ["k0scontroller"],
    documentSha256: "of another document",
  });
  expect(snapshot.ok).toBe(true);
  await files.write(CONFIG, "half", { mode: 0o600 });
  node.fake.boot();
  await node.fake.systemd.stop(unitOf("founder"));
  // The process that began it is gone.
  const operations = {
    ...node.state.operations,
    abandoned: () => node.state.operations.list().filter(({ phase }) => phase === "running"),
  };
  const state = { ...node.state, operations };
  expect(await start({ ...node, gate: { ...node.gate, state } })).toBe("succeeded");
  expect(await start(other)).toBe("succeeded");
  expect(node.fake.text(CONFIG)).toBe(other.fake.text(CONFIG) ?? "");
  expect(node.state.operations.list().map(({ kind, phase }) => [kind, phase])).toEqual([
    ["render", "succeeded"],
    ["apply", "rolled-back"],
    ["bootstrap", "succeeded"],
  ]);
});

test("k0s still runs as the earlier release started it: that was taken for somebody's change of its unit", async () => {
  const node = open("founder");
  for (const unit of node.fake.unitTable.keys()) await node.fake.systemd.start(unit);
  expect(await start(node)).toBeUndefined();
  const { state, reasons } = await differences(node);
  expect([state, reasons.map(({ code }) => code)]).toEqual(["pending", ["renderer-changed"]]);
  expect(reasons[0]?.message).toContain(
    `writes ${CONFIG}, ${TIMER_SERVICE}, /etc/systemd/system/k0scontroller.service otherwise`,
  );
});

test("after a rollback the earlier release applied a change in its own words: they stayed for good, and nobody said so", async () => {
  const node = open("founder");
  const old = node.fake.text(CONFIG) ?? "";
  await start(node);
  const wanted = node.fake.text(CONFIG);
  const unit = "/etc/systemd/system/k0scontroller.service";
  const own = (node.fake.text(unit) ?? "").replace(" --disable-components=update-prober", "");
  await node.fake.files.write(unit, own, { mode: 0o644 });
  // What that release does, whose version is another one.
  const begun = node.state.operations.begin({ kind: "apply", requester: { kind: "local" }, version: "0.1.0", atMs: 2 });
  if (!begun.ok) throw new Error("busy");
  const baseline = node.state.baseline.get();
  if (baseline === undefined) throw new Error("no baseline");
  await node.fake.files.write(CONFIG, old, { mode: 0o600 });
  node.state.baseline.set({ ...baseline, rendered: { ...baseline.rendered, [CONFIG]: sha256Of(old) } });
  node.state.operations.end(begun.value.id, { phase: "succeeded" }, 3);

  expect(await start(node)).toBe("succeeded");
  expect(node.fake.text(CONFIG)).toBe(wanted ?? "");
  // Neither release had changed it: what is other in it is somebody's own.
  expect(node.fake.text(unit)).toBe(own);
  expect(await start(node)).toBeUndefined();
});

test("while controllers were upgraded one by one, status said that they differ in what they say of the cluster", async () => {
  const { document } = parseDocument(open("founder").fake.text("/etc/corium/config.yaml") ?? "", { nowMs: ANY_TIME });
  if (document === undefined) throw new Error("no document");
  // The digest that the program of that release made.
  expect(clusterDigest(document, "k")).toBe("389122df677792b3c13471ac717f18ae6bccf93f3cb4081f182bc8ec00e6eba6");
});
