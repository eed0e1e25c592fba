/** Tests the one rule for nodes of older releases, through cctl. */
import { afterEach, expect, test } from "bun:test";
import { version } from "../../lib/core/version.ts";
import { fakeHost } from "../support/fake-host.ts";
import { runCctl } from "../support/run-cctl.ts";
import { type ScriptedNode, type ScriptedResponse, startScriptedNode } from "../support/scripted-node.ts";

let node: ScriptedNode;
afterEach(() => node.close());

async function run(nodeVersion: string, response: ScriptedResponse, line: string) {
  const headers = { "Corium-Version": nodeVersion };
  node = await startScriptedNode(({ path }) => ({ ...(path === "/v1/health" ? { body: {} } : response), headers }));
  const { address, fingerprint } = node;
  const host = fakeHost({ nowMs: Date.now() });
  await runCctl(host, ["pki", "init"]);
  host.put("/home/ann/.corium/config.yaml", `nodes:\n  ${address}:\n    fingerprint: ${fingerprint}\n    name: n1\n`);
  host.put("/home/ann/n1.yaml", "role: single\nfirewall: { enabled: false }\n");
  const result = await runCctl(host, line.replace("NEW", `${address} --fingerprint ${fingerprint}`).split(" "));
  return {
    ...result,
    writes: node.requests.filter(({ method, path }) => method !== "GET" && !path.includes("dryRun")),
  };
}

const refuse = (reason: string, problem: object) => ({
  status: 400,
  body: { error: "invalid", reason, problems: [{ severity: "error", path: "", message: "", ...problem }] },
});

const UNKNOWN = [
  ["GET /v1/hardware", { status: 404, body: { error: "route not found" } }, "status n1 --hardware"],
  [
    "wipeVolumes",
    refuse("invalid-body", { code: "unrecognized_keys", message: 'Unrecognized key: "wipeVolumes"' }),
    "reset n1 --wipe-volumes --confirm n1",
  ],
  [
    "firewall.enabled",
    refuse("invalid-document", { code: "unknown-key", path: "firewall.enabled" }),
    "apply n1 -f /home/ann/n1.yaml --yes",
  ],
] as const;

test.each(UNKNOWN)("a node of 0.2.2 that does not know %s is told to upgrade", async (unknown, response, line) => {
  const { status, err, writes } = await run("0.2.2-dev", response, line);
  expect([status, writes]).toEqual([1, []]);
  expect(err).toContain(
    `n1 runs Corium 0.2.2-dev, which does not know ${unknown}\n  hint: upgrade it with \`cctl upgrade n1`,
  );
});

test.each(UNKNOWN)("a node of this release that refuses %s is not told to upgrade", async (_, response, line) => {
  const { status, err } = await run(version, response, line);
  expect([status, err]).toEqual([1, expect.not.stringContaining("upgrade")]);
});

test("a missing object on a node of 0.2.2 is no reason to upgrade", async () => {
  const response = { status: 404, body: { error: "no such operation", reason: "not-found" } };
  expect((await run("0.2.2", response, "operations n1 abc")).err).toBe("cctl: n1: no such operation\n");
});

test.each([
  "status n1",
  "reboot n1 --yes",
  "upgrade n1 https://example.net/b.raucb --yes",
  "enroll NEW --code AAAA-AAAA",
])("cctl %s changes nothing on a node from before 0.2.2, and names the way to this release", async (line) => {
  const { status, out, err, writes } = await run("0.2.1", { body: {} }, line);
  expect([status, writes]).toEqual([1, []]);
  expect(out + err).toMatch(
    /runs Corium 0\.2\.1, which is no longer supported\s+hint: upgrade it to 0\.2\.2 with the cctl/,
  );
});
