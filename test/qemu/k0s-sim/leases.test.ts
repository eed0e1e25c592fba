import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createElection, type Election } from "./leases.ts";
import { openStore, type Store } from "./store.ts";

let folder: string;
let store: Store;
let nowMs: number;
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), "leases-"));
  store = openStore(join(folder, "db"));
  nowMs = 0;
});
afterEach(() => {
  store.close();
  rmSync(folder, { recursive: true, force: true });
});

const run = (): Election => createElection({ store, isLeader: () => true, nowMs: () => nowMs });
/** Seconds from now until it leads. */
function untilLeads(election: Election): number {
  const beganMs = nowMs;
  while (!election.look()) nowMs += 1000;
  return (nowMs - beganMs) / 1000;
}

describe("who applies add-ons and manifests", () => {
  test("after a leader that was killed is nobody for a minute", () => {
    const first = run();
    expect(untilLeads(first)).toBe(0);
    nowMs += 5000;
    expect(untilLeads(run())).toBe(60);
    // The first comes back to find that another one leads.
    expect(first.look()).toBe(false);
  });
  test("after one that was stopped is the next one at once", () => {
    const first = run();
    first.look();
    first.release();
    expect(untilLeads(run())).toBe(0);
  });
  test("is the same one as long as it renews its lease", () => {
    const [first, second] = [run(), run()];
    for (let time = 0; time < 300; time += 1) {
      expect([first.look(), second.look()]).toEqual([true, false]);
      nowMs += 1000;
    }
  });
});
