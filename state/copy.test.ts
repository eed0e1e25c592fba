import { afterEach, beforeEach, describe, expect, setDefaultTimeout, test } from "bun:test";
import { createHash } from "node:crypto";
import {
  chmodSync,
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  readdirSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { type NodePaths, nodePaths } from "../lib/core/paths.ts";
import { recordBaseline } from "../test/support/in-service.ts";
import { unwrap } from "../test/support/unwrap.ts";
import { companionPath, readCurrentCopy } from "./copy-keeper.ts";
import { findRestorableCopy, openCopyReadOnly, restoreDatabaseFromCopy } from "./copy-restore.ts";
import { openDatabaseForReset } from "./erase.ts";
import { RESTORE_COPY_HINT } from "./model.ts";
import { type NodeStateStore, createStateStore, openState } from "./open.ts";
import { openDatabase } from "./sqlite.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);

const PAGE_BYTES = 4096;
const WAL_HEADER_BYTES = 32;
const FRAME_HEADER_BYTES = 24;
const CLAIM = { operatorCA: "CA", fingerprint: "SHA256:one", atMs: 1, by: "enroll" } as const;
const OPERATION = { kind: "apply", requester: { kind: "console" }, version: "1.0.0", atMs: 1 } as const;
/** The document is long enough to fill overflow pages, whose content SQLite does not check. */
const longDocument = (name: string): string => `role: single\n${`# ${name}\n`.repeat(1500)}`;

let directory: string;
let paths: NodePaths;
let state: NodeStateStore;

beforeEach(async () => {
  directory = mkdtempSync(join(tmpdir(), "corium-copy-"));
  paths = nodePaths(join(directory, "node"));
  state = unwrap(openState(paths));
  state.claim.record(CLAIM);
  recordBaseline(state, longDocument("first"));
  state.meta.set("in-service-at-ms", "1");
  writeFileSync(paths.marker, "");
  state.events.add({ atMs: 1, kind: "test", severity: "info", message: "long ".repeat(2000) });
  state.close();
  state = unwrap(openState(paths));
});
afterEach(() => {
  state.close();
  rmSync(directory, { recursive: true, force: true });
});

/** Copies the files as they are now, like the disk after a power loss. */
function captureDisk(): NodePaths {
  const captured = nodePaths(mkdtempSync(join(directory, "disk-")));
  cpSync(paths.stateDir, captured.stateDir, { recursive: true });
  chmodSync(captured.database, statSync(paths.database).mode);
  rmSync(`${captured.database}-shm`, { force: true });
  return captured;
}

function overwrite(path: string, offset: number, bytes: Uint8Array): void {
  const content = readFileSync(path);
  content.set(bytes, offset);
  writeFileSync(path, content);
}

const createNoise = (seed: number): Uint8Array =>
  createHash("shake256", { outputLength: PAGE_BYTES }).update(String(seed)).digest();

function destroyDatabase(disk: NodePaths): NodePaths {
  overwrite(disk.database, 0, createNoise(0));
  rmSync(`${disk.database}-wal`, { force: true });
  return disk;
}

const readRecords = ({ claim, baseline, documents, owned, journal, meta, operations }: NodeStateStore): unknown => ({
  claim: claim.get(),
  revoked: claim.revoked(),
  isRevoked: claim.isRevoked("ca", "01"),
  baseline: baseline.get(),
  documents: documents.list(),
  owned: owned.list(),
  intents: journal.intents(),
  trial: meta.get("trial"),
  operations: operations.list(),
});

/** Opens a node's state as an operator would get it: by restoring the copy, if that is offered. */
function recover(disk: NodePaths): { readonly records: unknown; readonly wasRestored: boolean } {
  const first = openState(disk);
  if (!first.ok) {
    expect(first.error.hint).toBe(RESTORE_COPY_HINT);
    unwrap(restoreDatabaseFromCopy(disk, 5));
  }
  const opened = first.ok ? first.value : unwrap(openState(disk));
  try {
    opened.events.last();
    opened.audit.last();
    return { records: readRecords(opened), wasRestored: !first.ok };
  } finally {
    opened.close();
  }
}

const CHANGES: Readonly<Record<string, () => unknown>> = {
  "a revocation": () => state.claim.revoke("ca", "01", 2),
  "a new owner": () => state.claim.replace({ ...CLAIM, fingerprint: "SHA256:two" }),
  "a new document": () => recordBaseline(state, longDocument("second")),
  "a new array": () => state.owned.put({ kind: "raid", name: "data", uuid: "u", disks: [] }),
  "a trial boot": () => state.meta.set("trial", "{}"),
  "a new operation": () => state.operations.begin(OPERATION),
  "a removed owner": () => state.claim.forget(),
};

async function makeEveryChange(): Promise<void> {
  for (const [name, change] of Object.entries(CHANGES)) if (name !== "a removed owner") change();
  await Promise.resolve();
}

describe.each([
  ["random bytes", createNoise],
  ["zeros", () => new Uint8Array(PAGE_BYTES)],
])("with %s", (_, createPage) => {
  test("in any page of the database, the node works or offers the copy, and has all its records", async () => {
    await makeEveryChange();
    const records = readRecords(state);
    state.close();
    const pages = statSync(paths.database).size / PAGE_BYTES;
    expect(pages).toBeGreaterThan(25);
    for (let page = 0; page < pages; page++) {
      const disk = captureDisk();
      overwrite(disk.database, page * PAGE_BYTES, createPage(page));
      expect({ page, ...recover(disk) }).toMatchObject({ page, records });
    }
  });

  test("in any page of the write-ahead log, no change is silently lost", async () => {
    await makeEveryChange();
    const records = readRecords(state);
    const sizeBytes = statSync(`${paths.database}-wal`).size;
    expect(sizeBytes).toBeGreaterThan(10 * PAGE_BYTES);
    const frameBytes = FRAME_HEADER_BYTES + PAGE_BYTES;
    for (let offset = WAL_HEADER_BYTES + FRAME_HEADER_BYTES; offset < sizeBytes; offset += frameBytes) {
      const disk = captureDisk();
      overwrite(`${disk.database}-wal`, offset, createPage(offset));
      expect({ offset, ...recover(disk) }).toEqual({ offset, records, wasRestored: true });
    }
  });
});

test("an index that lacks a revocation is damage", () => {
  state.close();
  const before = readFileSync(paths.database);
  state = unwrap(openState(paths));
  state.claim.revoke("ca", "01", 2);
  const records = readRecords(state);
  state.close();
  const database = openDatabase(paths.database, { keepsCopy: true });
  const page = database.prepare("SELECT rootpage FROM sqlite_master WHERE name GLOB '*index_revoked*'").pluck().get();
  database.close();
  const offset = (Number(page) - 1) * PAGE_BYTES;
  overwrite(paths.database, offset, before.subarray(offset, offset + PAGE_BYTES));
  expect(recover(paths)).toEqual({ records, wasRestored: true });
});

describe.each(Object.entries(CHANGES))("after %s", (_, change) => {
  test("the copy has the change", async () => {
    change();
    await Promise.resolve();
    expect(recover(destroyDatabase(captureDisk()))).toEqual({ records: readRecords(state), wasRestored: true });
  });

  test("and a power loss before the new copy, the node works and the old copy is gone", () => {
    change();
    expect(findRestorableCopy(destroyDatabase(captureDisk()))).toMatchObject({
      error: { code: "state-corrupt", hint: expect.stringContaining("no current copy") },
    });
    const disk = captureDisk();
    expect(recover(disk)).toEqual({ records: readRecords(state), wasRestored: false });
    expect(recover(destroyDatabase(disk)).wasRestored).toBe(true);
  });
});

test("events, steps and unchanged values do not rewrite the copy", async () => {
  const { id } = unwrap(state.operations.begin(OPERATION));
  await Promise.resolve();
  state.events.add({ atMs: 2, kind: "test", severity: "info", message: "hello" });
  state.operations.step(id, { id: "one", title: "one", state: "running" }, 2);
  state.meta.set("in-service-at-ms", "1");
  expect(readCurrentCopy(paths.database)).toBeDefined();
  expect(state.check().ok).toBe(true);
});

test("a change that is rolled back is not copied", async () => {
  const records = readRecords(state);
  const revokeAndFail = (): never => {
    state.claim.revoke("ca", "01", 2);
    throw new Error("failed");
  };
  expect(() => state.transaction(revokeAndFail)).toThrow("failed");
  await Promise.resolve();
  expect(recover(destroyDatabase(captureDisk())).records).toEqual(records);
});

test("if the new copy cannot be written, the change stands and no copy is offered until it can", async () => {
  const temporary = `${companionPath(paths.database, "copy")}.tmp`;
  mkdirSync(temporary);
  state.claim.revoke("ca", "01", 2);
  await Promise.resolve();
  expect(findRestorableCopy(destroyDatabase(captureDisk())).ok).toBe(false);
  rmSync(temporary, { recursive: true });
  expect(state.check().ok).toBe(true);
  expect(recover(destroyDatabase(captureDisk())).records).toMatchObject({ isRevoked: true });
});

test("if the old copy cannot be deleted, the change fails", () => {
  rmSync(companionPath(paths.database, "copy"));
  mkdirSync(companionPath(paths.database, "copy"));
  expect(() => state.claim.revoke("ca", "01", 2)).toThrow("failed to delete the database's copy");
  expect(state.claim.revoked()).toEqual([]);
});

test("damage under a running node is reported, and no change replaces the good copy", async () => {
  const records = readRecords(state);
  overwrite(paths.database, readFileSync(paths.database).lastIndexOf("# first"), Buffer.from("# wrong"));
  expect(() => state.meta.raiseTimeFloor(5)).toThrow("records that its copy holds");
  await Promise.resolve();
  expect(state.check()).toMatchObject({ error: { hint: RESTORE_COPY_HINT } });
  state.close();
  expect(recover(paths)).toEqual({ records, wasRestored: true });
});

test("a database that is ahead of its copy is not damaged", () => {
  const copy = readFileSync(companionPath(paths.database, "copy"));
  state.claim.revoke("ca", "01", 2);
  state.close();
  writeFileSync(companionPath(paths.database, "copy"), copy);
  expect(recover(paths)).toMatchObject({ records: { isRevoked: true }, wasRestored: false });
});

test("once an older release has opened the database, the copy does not count until this release has renewed it", () => {
  state.close();
  // Every release so far sets the mode like this, and then writes without triggers.
  chmodSync(paths.database, 0o600);
  const older = createStateStore(openDatabase(paths.database, { keepsCopy: true }));
  older.claim.revoke("ca", "01", 2);
  older.close();
  expect(findRestorableCopy(destroyDatabase(captureDisk())).ok).toBe(false);
  expect(recover(paths).wasRestored).toBe(false);
  expect(recover(destroyDatabase(paths))).toMatchObject({ records: { isRevoked: true }, wasRestored: true });
});

test("a damaged copy is not offered, and is replaced while the database works", () => {
  state.close();
  const path = companionPath(paths.database, "copy");
  writeFileSync(path, readFileSync(path, "utf8").replace("SHA256:one", "SHA256:two"));
  expect(findRestorableCopy(destroyDatabase(captureDisk())).ok).toBe(false);
  expect(recover(paths).wasRestored).toBe(false);
  expect(recover(destroyDatabase(paths)).records).toMatchObject({ claim: CLAIM });
});

test("an emptied database is restored, a deleted one is not, and a sound one is left alone", () => {
  state.close();
  const [emptied, deleted] = [captureDisk(), captureDisk()];
  writeFileSync(emptied.database, "");
  expect(recover(emptied).wasRestored).toBe(true);
  rmSync(deleted.database);
  expect(restoreDatabaseFromCopy(deleted, 5)).toMatchObject({ error: { code: "state-lost" } });
  expect(restoreDatabaseFromCopy(paths, 5)).toMatchObject({ error: { message: "the node's database is not damaged" } });
});

test("a restore keeps the damaged file, and records itself", () => {
  state.close();
  const damaged = readFileSync(destroyDatabase(paths).database);
  unwrap(restoreDatabaseFromCopy(paths, 5));
  expect(readdirSync(`${paths.stateDir}/state`).toSorted()).toEqual(["corium.db.copy", "corium.db.damaged"]);
  expect(readFileSync(companionPath(paths.database, "damaged"))).toEqual(damaged);
  state = unwrap(openState(paths));
  expect(state.events.last()).toMatchObject([{ kind: "database-restored" }]);
  expect(state.audit.last()).toMatchObject([{ route: "restore database", requester: { kind: "console" } }]);
});

test("the copy in memory knows the revocations and takes no write", () => {
  state.claim.revoke("ca", "01", 2);
  state.close();
  const copy = openCopyReadOnly(destroyDatabase(paths));
  expect(copy?.claim.isRevoked("ca", "01")).toBe(true);
  expect(() => copy?.claim.forget()).toThrow("readonly");
});

test.each(["resetIntent", "resetErasing"] as const)("the copy is not offered while %s exists", (file) => {
  state.close();
  writeFileSync(destroyDatabase(paths)[file], "");
  expect(restoreDatabaseFromCopy(paths, 5).ok).toBe(false);
  expect(openCopyReadOnly(paths)).toBeUndefined();
});

test("erasing the database deletes a copy that another process wrote during the reset, and none follows", () => {
  const reset = openDatabaseForReset(paths);
  unwrap(state.check());
  state.close();
  expect(readCurrentCopy(paths.database)).toBeDefined();
  unwrap(reset.erase({ atMs: 5, isKeepingDisks: true, isKeepingClaim: true, message: "reset" }));
  reset.close();
  rmSync(paths.marker);
  state = unwrap(openState(paths));
  expect(existsSync(companionPath(paths.database, "copy"))).toBe(false);
});
