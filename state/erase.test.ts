import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { blankResetPath } from "./blank-reset.ts";
import { openDatabaseForReset } from "./erase.ts";
import { openState } from "./open.ts";
import { openDatabase } from "./sqlite.ts";

let directory = "";
beforeEach(() => void (directory = mkdtempSync(join(tmpdir(), "corium-erase-"))));
afterEach(() => rmSync(directory, { recursive: true, force: true }));
const statePaths = (): { database: string; marker: string } => ({
  database: join(directory, "corium.db"),
  marker: join(directory, "bootstrapped"),
});
const disk = { serial: "A", sizeBytes: 1 };
const erasure = { atMs: 9, isKeepingDisks: true, message: "this node was reset" };

function fill(): void {
  const opened = openState(statePaths());
  if (!opened.ok) throw new Error(opened.error.message);
  const state = opened.value;
  state.claim.record({ operatorCA: "pem", fingerprint: "SHA256:ca", atMs: 1, by: "enroll" });
  const text = "role: single\njoin: { token: TOPSECRET }\n";
  const document = state.documents.add({ text, atMs: 1, requester: { kind: "local" }, origin: "enroll" });
  state.baseline.set({
    document,
    hostname: "n1",
    machineId: "0",
    addresses: {},
    k0sVersion: "v1",
    inputHash: "0",
    renderVersion: 1,
    secretFingerprints: {},
    rendered: {},
    atMs: 1,
  });
  state.operations.begin({ kind: "reset", requester: { kind: "local" }, version: "1", atMs: 1 });
  state.audit.add({ atMs: 1, requester: { kind: "local" }, route: "POST /x", status: 200, outcome: "done" });
  state.journal.open({ stepId: "s", step: { kind: "k", id: "s", title: "t" }, disks: [disk], openedAtMs: 1 });
  state.meta.set("in-service-at-ms", "1");
  state.meta.set("installation", "ab");
  state.meta.set("fingerprint-key", "key");
  state.meta.raiseTimeFloor(5);
  for (const kind of ["raid", "luks"] as const) state.owned.put({ kind, name: "data", uuid: "u", disks: [disk] });
  const replaced = {
    array: "data",
    device: "d",
    old: disk,
    new: disk,
    newLinks: [],
    isWipeAllowed: false,
    begunAtMs: 1,
  };
  state.replacements.end(state.replacements.begin(replaced).id, "done", 2);
  state.close();
}

describe("the erased database", () => {
  test("keeps the installation and disk records, drops everything else, and waits for a new claim", () => {
    fill();
    const erasable = openDatabaseForReset(statePaths());
    expect(erasable.isErased()).toBe(false);
    expect(erasable.erase(erasure).ok).toBe(true);
    expect(erasable.isErased()).toBe(true);
    erasable.close();
    const opened = openState(statePaths());
    if (!opened.ok) throw new Error(opened.error.message);
    const state = opened.value;
    expect([state.claim.get(), state.baseline.get(), state.documents.list()]).toEqual([undefined, undefined, []]);
    expect([state.operations.list(), state.audit.last(9), state.journal.intents()]).toEqual([[], [], []]);
    expect(state.events.last().map(({ kind, message }) => [kind, message])).toEqual([["reset", "this node was reset"]]);
    expect([state.meta.get("held"), state.meta.get("installation"), state.meta.timeFloorMs()]).toEqual(["9", "ab", 5]);
    expect([state.meta.get("fingerprint-key"), state.meta.get("in-service-at-ms")]).toEqual([undefined, undefined]);
    expect(state.owned.list().map(({ kind }) => kind)).toEqual(["luks", "raid"]);
    expect(state.replacements.done()).toHaveLength(1);
    const database = openDatabase(statePaths().database);
    expect(() => database.exec("DELETE FROM entries")).toThrow("append-only");
    database.close();
    state.close();
  });

  test("leaves no document secrets in its files, and no record of wiped disks", () => {
    fill();
    const erasable = openDatabaseForReset(statePaths());
    erasable.erase({ ...erasure, isKeepingDisks: false });
    expect([erasable.state?.owned.list(), erasable.state?.replacements.done()]).toEqual([[], []]);
    erasable.close();
    for (const file of readdirSync(directory, { recursive: true, withFileTypes: true }).filter((each) => each.isFile()))
      expect(readFileSync(join(file.parentPath, file.name), "latin1")).not.toContain("TOPSECRET");
  });

  test("is recreated if it was damaged or lost", () => {
    for (const content of ["this is no database, however long it is".repeat(100), undefined]) {
      rmSync(statePaths().database, { force: true });
      if (content !== undefined) writeFileSync(statePaths().database, content);
      writeFileSync(statePaths().marker, "");
      const erasable = openDatabaseForReset(statePaths());
      expect(erasable.erase(erasure)).toEqual({ ok: true, value: undefined });
      expect(erasable.isErased()).toBe(true);
      erasable.close();
      expect(existsSync(statePaths().database)).toBe(true);
      // While the bootstrap marker exists, the state still refuses to open.
      expect(openState(statePaths())).toMatchObject({ ok: false, error: { code: "state-lost" } });
      rmSync(statePaths().marker);
      expect(openState(statePaths()).ok).toBe(true);
    }
  });
});

describe("the database on a formatted state partition", () => {
  test("is exported only once it is erased, and opens as that of a reset node", () => {
    fill();
    const records = openDatabaseForReset(statePaths());
    expect(records.exportErased().ok).toBe(false);
    records.erase(erasure);
    const exported = records.exportErased();
    records.close();
    if (!exported.ok) throw new Error(exported.error.message);
    expect(Buffer.from(exported.value).includes("TOPSECRET")).toBe(false);
    rmSync(directory, { recursive: true });
    mkdirSync(directory);
    writeFileSync(statePaths().database, exported.value);
    const opened = openState(statePaths());
    if (!opened.ok) throw new Error(opened.error.message);
    expect([opened.value.meta.get("held"), opened.value.owned.list().length]).toEqual(["9", 2]);
    opened.value.close();
  });

  test("is created as that of a reset node if nothing was kept", () => {
    mkdirSync(join(directory, "state"));
    writeFileSync(blankResetPath(directory), "0123abcd");
    const opened = openState(statePaths());
    if (!opened.ok) throw new Error(opened.error.message);
    expect(opened.value.meta.get("held")).toBeDefined();
    expect(opened.value.meta.get("installation")).toBe("0123abcd");
    expect(existsSync(blankResetPath(directory))).toBe(false);
    opened.value.close();
  });
});
