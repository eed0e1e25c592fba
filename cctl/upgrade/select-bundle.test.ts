import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { totalChunkBytes } from "../../lib/bundle/chunks.ts";
import { runCctl } from "../../test/support/run-cctl.ts";
import { enrollScriptedNode } from "../../test/support/scripted-apply.ts";
import { renameBundleFor } from "./select-bundle.ts";

test.each([
  ["out/corium-0.2.0-amd64.raucb", "arm64", "out/corium-0.2.0-arm64.raucb"],
  ["amd64/corium-0.2.0-gpu-arm64.raucb", "amd64", "amd64/corium-0.2.0-gpu-amd64.raucb"],
  ["https://example.com/c-amd64.raucb?f=c-amd64.raucb", "arm64", "https://example.com/c-arm64.raucb?f=c-amd64.raucb"],
  ["what?/c-amd64.raucb", "arm64", "what?/c-arm64.raucb"],
  ["new.raucb", "arm64", "new.raucb"],
  ["corium-amd64.raucb", "x/../../secret", "corium-amd64.raucb"],
])("the bundle %s becomes the one for %s", (given, architecture, expected) => {
  expect(renameBundleFor(given, architecture)).toBe(expected);
});

const directory = mkdtempSync(join(tmpdir(), "corium-bundles-"));
afterAll(() => rmSync(directory, { recursive: true }));
const SIZES = { "both-amd64.raucb": 1000, "both-arm64.raucb": 2000, "one-amd64.raucb": 3000 };
for (const [name, size] of Object.entries(SIZES)) writeFileSync(join(directory, name), "x".repeat(size));

/** Returns cctl's result, and the size of each bundle that it offered to the node. */
async function dryRun(architecture: string | undefined, bundle: string) {
  const from = { version: "1.0.0", digest: "a".repeat(64), k0sVersion: "v1.36.3+k0s.2" };
  const plan = { from, to: { ...from, version: "1.1.0" }, k0s: "same", effects: [], oneWay: [] };
  const responses: Record<string, unknown> = {
    "/v1/node": { hostname: "node1", role: "single" },
    "/v1/upgrade": { architecture, running: from, failed: [], snapshots: [] },
    "/v1/upgrade/offer": { missing: [] },
  };
  const { host, node } = await enrollScriptedNode(({ path }) => ({ body: responses[path] ?? { plan } }));
  const result = await runCctl(host, ["upgrade", "node1", join(directory, bundle), "--dry-run"]);
  node.close();
  const offers = node.requests.filter(({ path }) => path === "/v1/upgrade/offer");
  return { ...result, offered: offers.map(({ body }) => totalChunkBytes(JSON.parse(body).pieces)) };
}

test.each([
  ["arm64", "both-amd64.raucb", 2000],
  ["amd64", "both-amd64.raucb", 1000],
  ["amd64", "both-arm64.raucb", 1000],
])(
  "a node that reports %p is sent its own bundle when the command names %s",
  async (architecture, bundle, size) => {
    expect((await dryRun(architecture, bundle)).offered).toEqual([size]);
  },
  120_000,
);

test("nothing is sent to a node whose bundle is missing", async () => {
  const result = await dryRun("arm64", "one-amd64.raucb");
  expect(result.offered).toEqual([]);
  expect(result.err).toMatch(/is an arm64 node, but \S+one-arm64\.raucb was not found/);
}, 120_000);
