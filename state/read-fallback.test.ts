import { afterEach, beforeEach, expect, setDefaultTimeout, test } from "bun:test";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { type NodePaths, nodePaths } from "../lib/core/paths.ts";
import { recordBaseline } from "../test/support/in-service.ts";
import { unwrap } from "../test/support/unwrap.ts";
import { companionPath } from "./copy-keeper.ts";
import { type NodeStateStore, openState } from "./open.ts";
import { openDatabase } from "./sqlite.ts";

setDefaultTimeout(120_000);

const REVOKED = { issuer: "SHA256:one", serial: "07" };
const isRevoked = (): boolean => state.claim.isRevoked(REVOKED.issuer, REVOKED.serial);

let directory: string;
let paths: NodePaths;
let state: NodeStateStore;

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), "corium-fallback-"));
  paths = nodePaths(directory);
  state = unwrap(openState(paths));
  state.claim.record({ operatorCA: "CA", fingerprint: REVOKED.issuer, atMs: 1, by: "enroll" });
  recordBaseline(state, "role: single\n");
  state.meta.set("in-service-at-ms", "1");
  writeFileSync(paths.marker, "");
  unwrap(state.check());
});
afterEach(() => {
  state.close();
  rmSync(directory, { recursive: true, force: true });
});

/** The checkpoint also makes the open connection drop the pages that it has cached. */
function revokeInAnotherProcess(): void {
  const other = unwrap(openState(paths));
  other.claim.revoke(REVOKED.issuer, REVOKED.serial, 2);
  other.close();
  const database = openDatabase(paths.database, { keepsCopy: true });
  database.pragma("wal_checkpoint(TRUNCATE)");
  database.close();
}

function loseFiles(): void {
  writeFileSync(paths.database, readFileSync(paths.database).fill(0xff, 4096), { flag: "r+" });
  rmSync(companionPath(paths.database, "copy"));
}

test("a node that can read neither its database nor the copy still knows its owner and the revocations", () => {
  revokeInAnotherProcess();
  state.revision();
  loseFiles();
  expect([state.hasMetDamage(), state.claim.get()?.operatorCA, isRevoked(), state.hasMetDamage()]).toEqual([
    false,
    "CA",
    true,
    true,
  ]);
  expect(() => state.meta.set("held", "1")).toThrow("malformed");
  expect(() => state.events.last()).toThrow("malformed");
});

test("the copy in memory is not used if another process has changed the database since", () => {
  revokeInAnotherProcess();
  loseFiles();
  expect(isRevoked).toThrow("malformed");
});
