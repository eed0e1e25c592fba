import { afterEach, beforeEach, expect, setDefaultTimeout, test } from "bun:test";
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { StoryNode } from "../../test/stories/story-node.ts";
import {
  type UiTestSession,
  type UiTestSite,
  uiNodeDocument,
  createUiTestSite,
  openUiSession,
} from "../../test/support/ui.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(60_000);

const base = uiNodeDocument("n1");
const changed = `${base}upgrades: { automatic: download, source: { url: https://localhost/corium } }\n`;

let site: UiTestSite;
let node: StoryNode;
let session: UiTestSession;

beforeEach(async () => {
  site = await createUiTestSite();
  node = await site.addNode("n1");
  session = await openUiSession(await site.ui());
});
afterEach(() => site.close());

const recorded = (): string | undefined => node.state.baseline.get()?.document.text;
const plan = (document: string, confirmWithin = "") =>
  session.call("plan", { node: node.address, document, confirmWithin, ownsPatch: false });
const apply = (id: string | undefined, typed = "n1") =>
  session.call("apply", { node: node.address, plan: id ?? "", typed });

async function applyAtTerminal(document: string, ...flags: string[]): Promise<void> {
  const file = join(site.home, "node.yaml");
  writeFileSync(file, document);
  expect((await site.cctl("apply", "n1", "--file", file, "--yes", ...flags)).status).toBe(0);
}

test("applies only the most recently shown plan, only once, and only after the node's name is typed", async () => {
  const earlier = await plan(`${base}upgrades: { automatic: apply, source: { url: https://localhost/corium } }\n`);
  const { id } = await plan(changed);
  await expect(apply(earlier.id)).rejects.toThrow("create a new plan");
  for (const typed of ["", "yes", "n2"])
    await expect(apply(id, typed)).rejects.toThrow("does not match the node's name");
  expect(recorded()).toBe(base);
  expect(await apply(id, " N1 ")).toEqual({ message: "applied: nothing restarted" });
  expect(recorded()).toBe(changed);
  await expect(apply(id)).rejects.toThrow("create a new plan");
});

test("refuses a plan if someone else applied a change after it was shown", async () => {
  const { id } = await plan(changed);
  const theirs = `${base}upgrades: { automatic: apply, source: { url: https://localhost/corium } }\n`;
  await applyAtTerminal(theirs);
  await expect(apply(id)).rejects.toThrow("another document was applied in the meantime");
  expect(recorded()).toBe(theirs);
});

test("findings include their source lines, and an invalid, unchanged or unguarded document cannot be applied", async () => {
  const invalid = await plan(`\ufeff${base}adons: []\n`.replaceAll("\n", "\r\n"));
  expect(invalid.findings).toMatchObject([{ severity: "error", line: 4, source: "adons: []" }]);
  const guarded = await plan(`${base}api: { enabled: false }\n`);
  expect(guarded.blockedReason).toContain("api.enabled could lock you out");
  expect([invalid.id, guarded.id, (await plan(base)).id]).toEqual([undefined, undefined, undefined]);
  await expect(plan(base.replace("shop", "other"))).rejects.toThrow("cluster.name");
});

test("counts the remaining time by the node's clock, and requires the name to confirm but not to roll back", async () => {
  node.machine.clock.nowMs = () => Date.now() + 5 * 3_600_000;
  const { waits = "" } = await apply((await plan(changed, "1h")).id);
  const { running, faults } = await session.row("n1", (row) => row.running?.leftMs !== undefined);
  expect([running, faults]).toMatchObject([{ id: waits, canKeep: true, canRollBack: true }, []]);
  expect(Math.round((running?.leftMs ?? 0) / 3_600_000)).toBe(1);
  expect((await session.overview()).verdict.word).toBe("Warning: n1 has a change awaiting confirmation.");
  await expect(plan(base)).rejects.toThrow("is awaiting confirmation");
  const request = { node: node.address, operation: waits };
  await expect(session.call("keep", { ...request, typed: "" })).rejects.toThrow("does not match the node's name");
  expect(await session.call("undo", request)).toBe("rolled back: the previous configuration is restored");
  expect([recorded(), node.state.operations.get(waits)?.phase]).toEqual([base, "cancelled"]);
});

test("the remaining time comes from its own field, whatever the message and the node's clock say", async () => {
  await applyAtTerminal(changed, "--confirm-within", "1h");
  const id = node.state.operations.running()?.id ?? "";
  node.machine.clock.nowMs = () => Date.now() + 5 * 3_600_000;
  node.state.operations.phase(id, "awaiting-confirmation", 0);
  node.state.operations.message(id, "it waits", 0);
  const { running } = await session.row("n1", (row) => row.running !== undefined);
  expect(Math.round((running?.leftMs ?? 0) / 3_600_000)).toBe(1);
});

test("offers no changes to a role below admin, and sends none to the node", async () => {
  await applyAtTerminal(changed, "--confirm-within", "1h");
  const dir = join(site.home, "bob");
  await site.cctl("pki", "issue", "--to", dir, "--name", "bob", "--role", "readonly");
  const bob = await openUiSession(await site.ui(["--no-open", "--dir", dir]));
  const row = await bob.row("n1");
  expect(row).toMatchObject({ canChange: false, running: { canKeep: false, canRollBack: false } });
  const audited = node.state.audit.last().length;
  const request = { node: node.address, operation: row.running?.id ?? "" };
  await expect(bob.call("undo", request)).rejects.toThrow(
    "403: this action requires a certificate with the admin role",
  );
  await expect(bob.call("document", { node: node.address, which: "running" })).rejects.toThrow("403");
  expect(node.state.audit.last()).toHaveLength(audited);
  expect(await session.call("keep", { ...request, typed: "n1" })).toBe("confirmed: nothing restarted");
});

test("a plan warns if a cluster file manages this node or if that cannot be checked, but not once its record is deleted", async () => {
  mkdirSync(join(site.home, ".corium/clusters"));
  const warningWith = async (machines: unknown): Promise<string | undefined> => {
    writeFileSync(join(site.home, ".corium/clusters/shop.json"), JSON.stringify({ machines }));
    return (await plan(changed)).clusterFileWarning;
  };
  expect(await warningWith({ n1: { fingerprint: "SHA256:namesake" } })).toBeUndefined();
  expect(await warningWith({ n1: { fingerprint: node.fingerprint } })).toStartWith("A cluster file manages this node");
  const dir = join(site.home, "bob");
  await site.cctl("pki", "issue", "--to", dir, "--name", "bob", "--role", "admin");
  await site.cctl("nodes");
  rmSync(join(site.home, ".corium/clusters/shop.json"));
  expect((await plan(changed)).clusterFileWarning).toBeUndefined();
  expect(await warningWith(7)).toMatch(/^Failed to check.*shop\.json/);
  session = await openUiSession(await site.ui(["--no-open", "--dir", dir]));
  expect((await plan(changed)).clusterFileWarning).toStartWith("A cluster file manages this node");
});
