/** Tests the first start of this release on nodes that an earlier release installed (README.md). */
import { afterEach, describe, expect, setDefaultTimeout, test } from "bun:test";
import { parse } from "yaml";
import { hashClusterSettings } from "../../apply/cluster-content.ts";
import { handleApplyRequest } from "../../apply/service/serve.ts";
import { RENDER_VERSION } from "../../apply/render-version.ts";
import { takeUndoSnapshot } from "../../apply/undo/undo.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT } from "../../config/load.ts";
import { sha256Of } from "../../lib/core/sha256.ts";
import { type ReleasedNode, openReleasedNode } from "./node.ts";
import { readConfigStatus, start } from "./start.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);

const CONFIG = "/etc/k0s/k0s.yaml";
const TIMER_SERVICE = "/etc/systemd/system/corium-upgrade.service";
const nodes: ReleasedNode[] = [];
afterEach(() => {
  for (const node of nodes.splice(0)) node.close();
});

function open(name: string): ReleasedNode {
  const node = openReleasedNode(name);
  nodes.push(node);
  return node;
}

const unitOf = (name: string): string => (name === "worker" ? "k0sworker.service" : "k0scontroller.service");

interface Config {
  readonly spec: {
    readonly extensions?: { readonly helm: { readonly charts: readonly Readonly<Record<string, string>>[] } };
    readonly storage: unknown;
  };
}
const configOf = ({ fake }: ReleasedNode): Config => parse(fake.text(CONFIG) ?? "") as Config;

/** The version has an extra layer of quotes for Helm, so it is parsed again. */
const addonsOf = (node: ReleasedNode): unknown =>
  configOf(node).spec.extensions?.helm.charts.map(({ name, chartname, namespace, version = "", values = "" }) => ({
    name,
    chartname,
    namespace,
    version: parse(version) as unknown,
    values: parse(values) as unknown,
  }));

describe.each(["founder", "joined", "worker", "alone"])("%s", (name) => {
  test("is re-rendered once before k0s starts, and is then in sync", async () => {
    const node = open(name);
    const files = node.fake.paths("/etc").filter((path) => node.fake.node(path)?.kind === "file");
    const before = new Map(files.map((path) => [path, node.fake.text(path)]));
    expect(await start(node)).toBe("succeeded");
    const changed = files.filter((path) => node.fake.text(path) !== before.get(path));
    const unit = `/etc/systemd/system/${unitOf(name)}`;
    // A worker has no k0s.yaml, and its k0s unit does not change.
    expect(changed).toEqual(name === "worker" ? [] : [CONFIG, ...(name === "founder" ? [TIMER_SERVICE] : []), unit]);
    expect(node.fake.text(unit)?.includes("--disable-components=autopilot,")).toBe(name !== "worker");
    expect(node.fake.paths("/var/lib/corium/by-hand")).toEqual([]);
    expect(node.state.baseline.get()?.renderVersion).toBe(RENDER_VERSION);
    for (const unit of node.fake.unitTable.keys()) await node.fake.systemd.start(unit);
    expect(await readConfigStatus(node)).toEqual({ state: "in-sync", reasons: [] });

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
    const request = {
      text: document,
      requester: { kind: "local" },
      acknowledgesPatch: false,
      isDryRun: false,
    } as const;
    expect(await handleApplyRequest(node.gate, request)).toMatchObject({ answer: { status: "unchanged" } });
  });
});

test.each(["founder", "joined", "alone"])(
  "%s keeps its add-ons and its datastore, and SQLite syncs each commit",
  async (name) => {
    const node = open(name);
    const seen = (): object => ({ addons: addonsOf(node), storage: configOf(node).spec.storage });
    const before = seen();
    const kine = { dataSource: "sqlite://file:/var/lib/k0s/db/state.db?mode=rwc&_journal=WAL&_synchronous=FULL" };
    expect(before).toMatchObject({
      addons: [{ name: "web", version: "1.2.3" }, ...(name === "alone" ? [] : [{ name: "db" }])],
    });
    await start(node);
    expect(seen()).toEqual({ ...before, ...(name === "alone" && { storage: { type: "kine", kine } }) });
  },
);

test("rolls back an earlier release's interrupted apply before re-rendering", async () => {
  const [node, other] = [open("founder"), open("founder")];
  const { files } = node.fake;
  const started = node.state.operations.begin({
    kind: "apply",
    requester: { kind: "local" },
    version: "0.1.0",
    atMs: 2,
  });
  if (!started.ok) throw new Error("busy");
  const snapshot = await takeUndoSnapshot(node.fake, {
    stateDir: "/var/lib/corium",
    operation: started.value.id,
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
  // Marks the operation as abandoned, because the process that started it is gone.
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

test("reports a changed renderer, not drift, while k0s still runs as the earlier release started it", async () => {
  const node = open("founder");
  for (const unit of node.fake.unitTable.keys()) await node.fake.systemd.start(unit);
  expect(await start(node)).toBeUndefined();
  const { state, reasons } = await readConfigStatus(node);
  expect([state, reasons.map(({ code }) => code)]).toEqual(["pending", ["renderer-changed"]]);
  expect(reasons[0]?.message).toContain(
    `would change ${CONFIG}, ${TIMER_SERVICE}, /etc/systemd/system/k0scontroller.service`,
  );
});

test("re-renders files that the earlier release wrote after a rollback, and keeps hand edits", async () => {
  const node = open("founder");
  const old = node.fake.text(CONFIG) ?? "";
  await start(node);
  const expected = node.fake.text(CONFIG);
  const unit = "/etc/systemd/system/k0scontroller.service";
  const editedUnit = (node.fake.text(unit) ?? "").replace(" --disable-components=autopilot,update-prober", "");
  await node.fake.files.write(unit, editedUnit, { mode: 0o644 });
  // Simulates an apply by the earlier release, which records a different version.
  const started = node.state.operations.begin({
    kind: "apply",
    requester: { kind: "local" },
    version: "0.1.0",
    atMs: 2,
  });
  if (!started.ok) throw new Error("busy");
  const baseline = node.state.baseline.get();
  if (baseline === undefined) throw new Error("no baseline");
  await node.fake.files.write(CONFIG, old, { mode: 0o600 });
  node.state.baseline.set({ ...baseline, rendered: { ...baseline.rendered, [CONFIG]: sha256Of(old) } });
  node.state.operations.end(started.value.id, { phase: "succeeded" }, 3);

  expect(await start(node)).toBe("succeeded");
  expect(node.fake.text(CONFIG)).toBe(expected ?? "");
  // Neither release changed the unit, so the difference is a hand edit and is kept.
  expect(node.fake.text(unit)).toBe(editedUnit);
  expect(await start(node)).toBeUndefined();
});

test("computes the same cluster digest as the earlier release, so controllers agree during a rolling upgrade", async () => {
  const { gate, fake } = open("founder");
  const { document } = gate.parse(fake.text("/etc/corium/config.yaml") ?? "", NOW_MS_FOR_APPLIED_DOCUMENT);
  if (document === undefined) throw new Error("no document");
  // The digest that the earlier release computed.
  expect(hashClusterSettings(document, "k")).toBe("389122df677792b3c13471ac717f18ae6bccf93f3cb4081f182bc8ec00e6eba6");
});
