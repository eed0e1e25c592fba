import { afterEach, expect, test } from "bun:test";
import { type FakeHost, fakeHost } from "../../test/support/fake-host.ts";
import { runCctl } from "../../test/support/run-cctl.ts";
import {
  type ReceivedRequest,
  type ScriptedResponse,
  type ScriptedNode,
  startScriptedNode,
} from "../../test/support/scripted-node.ts";

let node: ScriptedNode | undefined;
afterEach(() => node?.close());

async function enrollNode(
  respond: (request: ReceivedRequest) => ScriptedResponse,
): Promise<{ host: FakeHost; node: ScriptedNode }> {
  node = await startScriptedNode(respond);
  const host = fakeHost({ nowMs: Date.now() });
  await runCctl(host, ["pki", "init"]);
  const pin = `nodes:\n  ${node.address}:\n    fingerprint: ${node.fingerprint}\n    name: node1\n`;
  host.put("/home/ann/.corium/config.yaml", pin);
  return { host, node };
}

/** Returns the node's requests without the version check that precedes each write. */
const sentRequests = ({ requests }: ScriptedNode): readonly ReceivedRequest[] =>
  requests.filter(({ path }) => path !== "/v1/health");

const key = "aaaaaaaa-bbbbbbbb";

test("prints only the recovery key on stdout, so it can be piped to storage", async () => {
  const { host, node: peer } = await enrollNode(() => ({ body: { volume: "vault", recoveryKey: key } }));
  const result = await runCctl(host, ["luks", "recovery", "node1", "vault"]);
  expect([result.status, result.out]).toEqual([0, `${key}\n`]);
  expect(result.err).toContain("saved the recovery key of volume vault on node1");
  await runCctl(host, ["luks", "recovery", "node1", "vault", "--replace"]);
  expect(sentRequests(peer).map(({ path, body }) => `${path} ${body}`)).toEqual([
    "/v1/luks/vault/recovery {}",
    '/v1/luks/vault/recovery {"replace":true}',
  ]);
});

test("reads the key from stdin or a hidden prompt, trims it, and refuses it as an argument", async () => {
  const { host, node: peer } = await enrollNode(() => ({ body: { volume: "vault", boundAnew: true, problems: [] } }));
  const result = await runCctl(host, ["luks", "unlock", "node1", "vault"], { stdin: `${key}\n` });
  expect(result.out).toBe("volume vault is unlocked\nthe TPM will unlock the volume again from the next boot\n");
  const typed = await runCctl(host, ["luks", "unlock", "node1", "vault"], { answers: [key] });
  expect([typed.status, typed.all.includes(key)]).toEqual([0, false]);
  for (const { body } of sentRequests(peer)) expect(JSON.parse(body)).toEqual({ key });
  const argument = await runCctl(host, ["luks", "unlock", "node1", "vault", key]);
  expect([
    argument.status,
    (await runCctl(host, ["luks", "unlock", "node1", "vault"], { stdin: " \n" })).status,
  ]).toEqual([2, 2]);
  expect(sentRequests(peer)).toHaveLength(2);
});

test("reports a problem that follows a successful unlock and exits 1", async () => {
  const { host } = await enrollNode(() => ({
    body: { volume: "vault", boundAnew: false, problems: ["the TPM is\u001b[2J gone"] },
  }));
  const result = await runCctl(host, ["luks", "unlock", "node1", "vault"], { stdin: key });
  expect(result.status).toBe(1);
  expect(result.out).toStartWith("volume vault is unlocked\nwarning: the TPM is");
  expect(result.out).not.toContain("\u001b");
});
