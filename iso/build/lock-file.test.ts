import { afterAll, expect } from "bun:test";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { testNeeding } from "../../test/runner/needs.ts";
import { updatePackageLock } from "./lock-file.ts";

const directory = mkdtempSync(join(tmpdir(), "corium-lock-"));
afterAll(() => rmSync(directory, { recursive: true }));
const [lock, listing] = [join(directory, "lock"), join(directory, "listing")];
const LOCKED = "a 1.9-1 aa\nb 2.0-1+deb13u1 bb\nc 9 cc\n";

function update(built: string): void {
  writeFileSync(lock, LOCKED);
  writeFileSync(listing, built);
  updatePackageLock(lock, listing);
}

testNeeding(["dpkg"], "writes newer versions and new packages, in Debian's order of versions", () => {
  const built = "a 1.10-1 a2\nb 2.0-1+deb13u1 bb\nc 1:1 c2\nd 1 dd\n";
  update(built);
  expect(readFileSync(lock, "utf8")).toEndWith(`--update-lock\n${built}`);
});

testNeeding(["dpkg"], "leaves the lock unchanged if any package is older", () => {
  expect(() => update("a 1.10-1 a2\nb 2.0-1 b0\n")).toThrow(":\nb 2.0-1 is older than the locked 2.0-1+deb13u1\ntry");
  expect(readFileSync(lock, "utf8")).toBe(LOCKED);
});
