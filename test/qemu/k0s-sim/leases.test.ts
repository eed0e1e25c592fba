import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createSimLeaderElection, type SimLeaderElection } from "./leases.ts";
import { openSimObjectStore, type SimObjectStore } from "./store.ts";

let directory: string;
let store: SimObjectStore;
let nowMs: number;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), "leases-"));
  store = openSimObjectStore(join(directory, "db"));
  nowMs = 0;
});
afterEach(() => {
  store.close();
  rmSync(directory, { recursive: true, force: true });
});

const startElection = (): SimLeaderElection =>
  createSimLeaderElection({ store, isLeader: () => true, nowMs: () => nowMs });
/** Returns the number of seconds until this candidate becomes the leader. */
function secondsUntilLeader(election: SimLeaderElection): number {
  const startedMs = nowMs;
  while (!election.look()) nowMs += 1000;
  return (nowMs - startedMs) / 1000;
}

describe("the leader election for add-ons and manifests", () => {
  test("has no leader for a minute after the leader is killed", () => {
    const first = startElection();
    expect(secondsUntilLeader(first)).toBe(0);
    nowMs += 5000;
    expect(secondsUntilLeader(startElection())).toBe(60);
    // The first candidate returns and finds that another one leads.
    expect(first.look()).toBe(false);
  });
  test("elects the next candidate immediately after a clean stop", () => {
    const first = startElection();
    first.look();
    first.release();
    expect(secondsUntilLeader(startElection())).toBe(0);
  });
  test("keeps the same leader while it renews its lease", () => {
    const [first, second] = [startElection(), startElection()];
    for (let time = 0; time < 300; time += 1) {
      expect([first.look(), second.look()]).toEqual([true, false]);
      nowMs += 1000;
    }
  });
});
