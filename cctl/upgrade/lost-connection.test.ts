/** Tests upgrading a node whose connection drops partway, as it does when the node reboots. */
import { afterEach, expect, setDefaultTimeout, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { runCctl } from "../../test/support/run-cctl.ts";
import { enrollScriptedNode, sampleApplyOperation } from "../../test/support/scripted-apply.ts";
import type { ReceivedRequest, ScriptedResponse, ScriptedNode } from "../../test/support/scripted-node.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);

const from = { version: "1.0.0", digest: "a".repeat(64), k0sVersion: "v1.36.3+k0s.2" };
const to = { ...from, version: "1.1.0", digest: "b".repeat(64) };
const FOLLOW = "/v1/operations/op1?follow=true";
const LOST: ScriptedResponse = { body: "", breaksOff: true };
const BOOTING: ScriptedResponse = { status: 503, body: { error: "the database is not open yet", reason: "state" } };

let node: ScriptedNode | undefined;
let directory = "";
afterEach(() => {
  node?.close();
  rmSync(directory, { recursive: true });
});

/**
 * Runs an upgrade against a scripted node. `overrides` lists responses by path; each is used once before the default,
 * successful ones.
 */
async function runUpgrade(overrides: Record<string, ScriptedResponse[]>, signal = new AbortController().signal) {
  directory = mkdtempSync(join(tmpdir(), "corium-away-"));
  writeFileSync(join(directory, "new.raucb"), "x".repeat(200_000));
  let isApplied = false;
  const defaultResponse = ({ path }: ReceivedRequest): unknown => {
    const tried = sampleApplyOperation("succeeded", { kind: "upgrade" });
    if (path === "/v1/node") return { hostname: "node1", role: "single" };
    if (path === "/v1/upgrade") return { running: isApplied ? to : from, target: to, failed: [], snapshots: [] };
    if (path === "/v1/upgrade/offer") return { missing: [] };
    if (path === "/v1/operations") return { operations: isApplied ? [tried] : [] };
    if (path === FOLLOW) return `${JSON.stringify(tried)}\n`;
    const plan = { from, to, k0s: "same", effects: [], oneWay: [] };
    return path === "/v1/upgrade/apply" ? { plan, operation: "op1" } : { plan };
  };
  const enrolled = await enrollScriptedNode((request) => {
    isApplied ||= request.path === "/v1/upgrade/apply";
    return overrides[request.path]?.shift() ?? { body: defaultResponse(request) };
  });
  node = enrolled.node;
  return runCctl(enrolled.host, ["upgrade", "node1", join(directory, "new.raucb"), "--yes"], { signal });
}

const paths = (method: string): readonly string[] =>
  (node?.requests ?? []).filter((request) => request.method === method).map(({ path }) => path);

test("an interrupted upload resumes with the bytes that the node is missing", async () => {
  const result = await runUpgrade({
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
  expect(result.out).toContain("sent 3000 of 200000 bytes");
  expect(result.status).toBe(0);
});

test("follows the upgrade to the end when the node reboots before responding and boots slowly", async () => {
  const result = await runUpgrade({ "/v1/upgrade/apply": [LOST], [FOLLOW]: [LOST, BOOTING, LOST] });
  expect(paths("POST").filter((path) => path === "/v1/upgrade/apply")).toHaveLength(1);
  expect(result.out).toEndWith("running 1.1.0 (bbbbbbbb), marked good\n");
  expect(result.status).toBe(0);
});

test("skips the version skew check, because the upgrade changes the version", async () => {
  expect((await runUpgrade({})).status).toBe(0);
  expect(paths("GET")).not.toContain("/v1/health");
});

test("fails if the operation succeeded but the node runs a different release", async () => {
  const stillOnOldRelease = { body: { running: from, target: to, failed: [], snapshots: [] } };
  const result = await runUpgrade({ "/v1/upgrade": [stillOnOldRelease, stillOnOldRelease, stillOnOldRelease] });
  expect(result.err).toContain("runs 1.0.0 (aaaaaaaa), not 1.1.0 (bbbbbbbb)");
  expect(result.status).toBe(1);
});

test.each([
  ["once is offered again, because the node's own slot may be the cause", 1, 0],
  ["twice is refused", 2, 1],
])("a bundle that is found damaged %s", async (_, times, status) => {
  const damaged = {
    status: 409,
    body: { error: "the bundle was corrupted or modified after it was signed", reason: "damaged" },
  };
  const result = await runUpgrade({ "/v1/upgrade/stage?dryRun=true": Array.from({ length: times }, () => damaged) });
  expect([result.status, paths("POST").filter((path) => path.endsWith("/offer")).length]).toEqual([status, 2]);
});
