import { afterEach, expect, setDefaultTimeout, test } from "bun:test";
import { type FakeHost, fakeHost } from "../../test/support/fake-host.ts";
import { runCctl } from "../../test/support/run-cctl.ts";
import {
  type ReceivedRequest,
  type ScriptedResponse,
  type ScriptedNode,
  startScriptedNode,
} from "../../test/support/scripted-node.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);

let node: ScriptedNode | undefined;
afterEach(() => node?.close());

async function enrollNode(
  respond: (request: ReceivedRequest) => ScriptedResponse,
): Promise<{ host: FakeHost; node: ScriptedNode }> {
  node = await startScriptedNode(respond);
  const host = fakeHost({ nowMs: Date.now(), files: { "node.yaml": "role: single\n" } });
  await runCctl(host, ["pki", "init"]);
  const pin = `nodes:\n  ${node.address}:\n    fingerprint: ${node.fingerprint}\n    name: node1\n`;
  host.put("/home/ann/.corium/config.yaml", pin);
  return { host, node };
}

const adopt = ["baseline", "adopt", "node1", "--file", "node.yaml"] as const;

test("sends the document unmodified, and only compares in a dry run", async () => {
  const { host, node: peer } = await enrollNode(({ path }) => ({
    body: path.includes("dryRun") ? { status: "planned", warnings: [] } : { status: "adopted", warnings: [] },
  }));
  expect((await runCctl(host, [...adopt, "--dry-run"])).out).toBe("the node's files match this document\n");
  const adopted = await runCctl(host, adopt);
  expect([adopted.status, adopted.out]).toEqual([0, "baseline recorded: the node's files match this document\n"]);
  const posts = peer.requests.filter(({ method }) => method === "POST");
  expect(posts.map(({ path, body }) => [path, JSON.parse(body)])).toEqual([
    ["/v1/baseline?dryRun=true", { document: "role: single\n" }],
    ["/v1/baseline", { document: "role: single\n" }],
  ]);
  expect((await runCctl(host, adopt.slice(0, 3))).status).toBe(2);
});

test("a refusal shows each difference with its diff and escapes control characters", async () => {
  const differences = [
    { code: "file-changed", path: "/etc/hosts", message: "/etc/hosts differs", diff: "-a\u001b[2J\n+b\n" },
    { code: "unit-changed", path: "k0s", message: "k0scontroller.service runs another command" },
  ];
  const { host } = await enrollNode(({ method }) =>
    method === "POST" ? { status: 409, body: { error: "not that one", reason: "differs", differences } } : {},
  );
  const result = await runCctl(host, adopt);
  expect(result.status).toBe(1);
  for (const text of ["not that one", "/etc/hosts differs", "    -a", "    +b", "runs another command"]) {
    expect(result.err).toContain(text);
  }
  expect(result.all).not.toContain("\u001b");
});

test("diff without a file shows the class of pending changes and an escaped diff of drifted files", async () => {
  const reasons = [
    { code: "document-edited", class: "restarts-k0s", message: "edited", path: "/etc/corium/config.yaml" },
    {
      code: "file-changed",
      message: "/etc/hosts was changed",
      path: "/etc/hosts",
      diff: "--- a\n+++ b\n+x\u001b[2J\n",
    },
  ];
  const { host } = await enrollNode(() => ({ body: { state: "pending", reasons } }));
  const result = await runCctl(host, ["diff", "node1"]);
  expect(result.status).toBe(5);
  expect(result.out.split("\n").slice(0, 5)).toEqual([
    "pending",
    "  document-edited (restarts-k0s): edited",
    "  file-changed: /etc/hosts was changed",
    "    --- a",
    "    +++ b",
  ]);
  expect(result.out).not.toContain("\u001b");
});
