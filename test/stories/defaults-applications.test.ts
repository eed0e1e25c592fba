/** Tests what the shortest file does to an add-on and its data. No machine here can finish a copy. */
import { afterEach, beforeEach, expect, setDefaultTimeout, test } from "bun:test";
import { ok } from "../../lib/core/result.ts";
import { installFakeBackups } from "../support/fake-backups.ts";
import { openUiSession } from "../support/ui.ts";
import { type ClusterSite, createClusterSite } from "./cluster-site.ts";
import { activeFakeUnit } from "./story-node.ts";

setDefaultTimeout(120_000);

let site: ClusterSite;

function write(addon: object, more: object = {}): void {
  const backup = { volumes: { path: "/srv/data" } };
  const all = { cluster: { name: "shop", endpoint: "10.0.0.50" }, volumes: {}, backup, ...more };
  const addons = [{ name: "shop", namespace: "shop", chart: "oci://r.example/shop", ...addon }];
  site.write(["c1", "w1"], `all: ${JSON.stringify(all)}\ncontrollers: ${JSON.stringify({ addons })}`);
}

const readDocument = (): string => site.node("c1").state.baseline.get()?.document.text ?? "";
const readVersion = () => site.documentOf("c1")?.addons[0]?.version;

beforeEach(async () => {
  site = createClusterSite();
  for (const [at, name] of ["c1", "w1"].entries())
    (await site.boot(name, 11 + at)).machine.unitTable.set("corium-backup.timer", { ...activeFakeUnit });
  write({ version: "2.0.0" });
  const created = await site.apply();
  expect(created.status, created.all).toBe(0);
  const workloads = [{ name: "db", kind: "StatefulSet", claims: ["db"] } as const];
  site.serveApplications().declare({ name: "shop", workloads, claims: { db: "w1" } });
  const [{ machine: controller }, { machine, state, services }] = [site.node("c1"), site.node("w1")];
  machine.put("/var/lib/volumes/pvc-db_shop_db/rows", "1");
  Object.assign(services, { backups: installFakeBackups(machine, state).ports });
  const next = controller.http;
  const http: typeof next = async (request) =>
    request.url.includes("/configmaps?")
      ? ok({ url: request.url, status: 200, body: Buffer.from('{"items":[]}') })
      : next(request);
  Object.assign(controller, { http });
});
afterEach(() => site.close());

test("an add-on is not upgraded without a copy of its volumes, unless the run says so", async () => {
  write({ version: "3.0.0" });
  expect((await site.apply()).all).toMatch(/shop\/db on w1: copied first[^]*were not copied[^]*pass --no-backup/);
  expect(readVersion()).toBe("2.0.0");
  expect([(await site.apply("--yes --no-backup")).status, readVersion()]).toEqual([0, "3.0.0"]);
});

test("the web UI does not upgrade it without a copy either", async () => {
  const [stop, printed] = [new AbortController(), Promise.withResolvers<string>()];
  const ended = site.cctl("ui --no-open", { signal: stop.signal, onPrint: printed.resolve });
  try {
    const [, origin = "", file = ""] = /(http:\S+) .*\n(.*)\n/.exec(await printed.promise) ?? [];
    const token = () => /#token=([\w-]+)/.exec(site.operator.text(file) ?? "")?.[1] ?? "";
    const session = await openUiSession({ origin, token });
    await session.row("c1");
    const [node, document] = [site.node("c1").address, readDocument().replace("2.0.0", "3.0.0")];
    const plan = await session.call("plan", { node, document, confirmWithin: "", ownsPatch: false });
    expect(JSON.stringify(plan.listing)).toContain("shop/db on w1: copied first");
    await expect(session.call("apply", { node, plan: plan.id ?? "", typed: "c1" })).rejects.toThrow("were not copied");
    expect(readVersion()).toBe("2.0.0");
  } finally {
    stop.abort();
    await ended;
  }
});

test.each([undefined, "2.0"])("a new add-on version %p is refused", async (version) => {
  write({ version });
  for (const { status, all } of [
    await site.cctl("validate -", { stdin: site.operator.text("cluster.yaml") ?? "" }),
    await site.apply("--yes --no-backup"),
  ])
    expect([status, all]).toEqual([1, expect.stringMatching(/error: controllers\.addons\[0\]\.version/)]);
  expect(readVersion()).toBe("2.0.0");
});

test("an add-on that runs without a version stops no other change, but needs one for its own", async () => {
  const { baseline, documents } = site.node("c1").state;
  const running = baseline.get();
  if (running === undefined) throw new Error("c1 has no baseline");
  const text = readDocument().replace(/,\s*"?version"?: *"?2\.0\.0"?|\n *version: .*2\.0\.0.*/, "");
  baseline.set({
    ...running,
    document: documents.add({ text, atMs: 1, requester: { kind: "document" }, origin: "apply" }),
  });
  expect(readVersion()).toBeUndefined();
  write({}, { time: { servers: ["ntp.example.net"] } });
  const applied = await site.apply("--dry-run");
  expect([applied.status, applied.all]).toEqual([
    0,
    expect.stringMatching(/warning: controllers\.addons\[0\]\.version/),
  ]);
  write({ values: { replicas: 2 } });
  expect((await site.apply("--dry-run")).all).toMatch(/error: controllers\.addons\[0\]\.version/);
});
