/** An upgrade of a node that is lost on the way, as one is that reboots. */
import { afterEach, expect, setDefaultTimeout, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { runCctl } from "../../test/support/run-cctl.ts";
import { enrollScripted, operation } from "../../test/support/scripted-apply.ts";
import type { Received, Scripted, ScriptedNode } from "../../test/support/scripted-node.ts";

/** For what hangs; no measure of a loaded machine, which is many times slower. */
setDefaultTimeout(120_000);

const from = { version: "1.0.0", digest: "a".repeat(64), k0sVersion: "v1.36.3+k0s.2" };
const to = { ...from, version: "1.1.0", digest: "b".repeat(64) };
const FOLLOW = "/v1/operations/op1?follow=true";
const LOST: Scripted = { body: "", breaksOff: true };
const BOOTING: Scripted = { status: 503, body: { error: "the database is not open yet", reason: "state" } };

let node: ScriptedNode | undefined;
let folder = "";
afterEach(() => {
  node?.close();
  rmSync(folder, { recursive: true });
});

/** `first`: answers by path, each given once, before those of a node on which all goes well. */
async function upgrade(first: Record<string, Scripted[]>, signal = new AbortController().signal) {
  folder = mkdtempSync(join(tmpdir(), "corium-away-"));
  writeFileSync(join(folder, "new.raucb"), "x".repeat(200_000));
  let isApplied = false;
  const usual = ({ path }: Received): unknown => {
    const tried = operation("succeeded", { kind: "upgrade" });
    if (path === "/v1/node") return { hostname: "node1", role: "single" };
    if (path === "/v1/upgrade") return { running: isApplied ? to : from, target: to, failed: [], snapshots: [] };
    if (path === "/v1/upgrade/offer") return { missing: [] };
    if (path === "/v1/operations") return { operations: isApplied ? [tried] : [] };
    if (path === FOLLOW) return `${JSON.stringify(tried)}\n`;
    const plan = { from, to, k0s: "same", effects: [], oneWay: [] };
    return path === "/v1/upgrade/apply" ? { plan, operation: "op1" } : { plan };
  };
  const enrolled = await enrollScripted((request) => {
    isApplied ||= request.path === "/v1/upgrade/apply";
    return first[request.path]?.shift() ?? { body: usual(request) };
  });
  node = enrolled.node;
  return runCctl(enrolled.host, ["upgrade", "node1", join(folder, "new.raucb"), "--yes"], { signal });
}

const paths = (method: string): readonly string[] =>
  (node?.requests ?? []).filter((request) => request.method === method).map(({ path }) => path);

test("an upload that is cut goes on with what the node still lacks", async () => {
  const ran = await upgrade({
    "/v1/upgrade/offer": [
      {
        body: {
          missing: [
            [0, 1000],
            [100_000, 3000],
          ],
        },
      },
      LOST,
      { body: { missing: [[101_000, 2000]] } },
    ],
    "/v1/upgrade/stage?offset=100000": [LOST],
  });
  expect(paths("PUT").map((path) => path.split("=")[1])).toEqual(["0", "100000", "101000"]);
  expect(ran.out).toContain("sent 3000 of 200000 bytes");
  expect(ran.status).toBe(0);
});

test("a node that reboots before it answers, and is slow to boot, is followed to the end", async () => {
  const ran = await upgrade({ "/v1/upgrade/apply": [LOST], [FOLLOW]: [LOST, BOOTING, LOST] });
  expect(paths("POST").filter((path) => path === "/v1/upgrade/apply")).toHaveLength(1);
  expect(ran.out).toEndWith("runs 1.1.0 (bbbbbbbb), marked good\n");
  expect(ran.status).toBe(0);
});

test("the node's version is not asked: it is what is to change", async () => {
  expect((await upgrade({})).status).toBe(0);
  expect(paths("GET")).not.toContain("/v1/health");
});

test("an operation that succeeded on another release is no success", async () => {
  const stays = { body: { running: from, target: to, failed: [], snapshots: [] } };
  const ran = await upgrade({ "/v1/upgrade": [stays, stays, stays] });
  expect(ran.err).toContain("runs 1.0.0 (aaaaaaaa), not 1.1.0 (bbbbbbbb)");
  expect(ran.status).toBe(1);
});

test("a release before upgrades is sent nothing, and is told the way", async () => {
  const ran = await upgrade({ "/v1/upgrade": [{ status: 404, body: { error: "there is no such route" } }] });
  expect(ran.err).toContain("runs a release that can't upgrade itself\n  hint: renew it");
  expect([ran.status, paths("POST")]).toEqual([1, []]);
});

test.each([
  ["once is offered again, since the node's own slot may be at fault", 1, 0],
  ["twice is refused", 2, 1],
])("a bundle that is found damaged %s", async (_, times, status) => {
  const damaged = { status: 409, body: { error: "the bundle was changed after it was signed", reason: "damaged" } };
  const ran = await upgrade({ "/v1/upgrade/stage?dryRun=true": Array.from({ length: times }, () => damaged) });
  expect([ran.status, paths("POST").filter((path) => path.endsWith("/offer")).length]).toEqual([status, 2]);
});
