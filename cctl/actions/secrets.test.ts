/** Tests how cctl sends the secret files that a document references from the operator's machine to the node. */
import { afterEach, describe, expect, setDefaultTimeout, test } from "bun:test";
import { fakeHost, type FakeHost } from "../../test/support/fake-host.ts";
import { runCctl } from "../../test/support/run-cctl.ts";
import { enrollScriptedNode, listReceivedRequests, sampleApplyPlan } from "../../test/support/scripted-apply.ts";
import {
  type ReceivedRequest,
  type ScriptedResponse,
  type ScriptedNode,
  startScriptedNode,
} from "../../test/support/scripted-node.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);

const document = `role: controller
cluster: { name: harbour, endpoint: 10.0.0.10 }
ha: { enabled: true, virtualIP: 10.0.0.10/24, authPassFrom: { file: /etc/corium/secrets/vrrp } }
`;
let node: ScriptedNode | undefined;
afterEach(() => node?.close());

const bodies = (peer: ScriptedNode, path: string): unknown[] =>
  peer.requests.filter((request) => request.path === path).map(({ body }) => JSON.parse(body) as unknown);

describe("enroll", () => {
  const claimed = { body: { enrolled: true, operatorCA: "SHA256:x" } };

  async function setUpUnclaimedNode(
    respond: (request: ReceivedRequest) => ScriptedResponse,
    files: Readonly<Record<string, string>> = {},
  ) {
    const peer = (node = await startScriptedNode(respond));
    const host = fakeHost({ nowMs: Date.now(), files: { "/site/n.yaml": document, ...files } });
    await runCctl(host, ["pki", "init"]);
    const argv = ["enroll", peer.address, "--config", "/site/n.yaml", "--code", "C", "--fingerprint", peer.fingerprint];
    return { peer, host, argv };
  }
  const secretsOf = (peer: ScriptedNode): unknown[] =>
    bodies(peer, "/v1/enroll").map((body) => (body as { secrets?: unknown }).secrets);

  test("refuses a file that is still encrypted, without printing it", async () => {
    const { peer, host, argv } = await setUpUnclaimedNode(() => claimed, {
      "/safe/pass": "ENC[AES256_GCM,data:hidden]",
    });
    const { all } = await runCctl(host, [...argv, "--secret", "vrrp=/safe/pass"]);
    expect(all).toContain("--secret vrrp=FILE: the file is still encrypted with SOPS; nothing was sent");
    expect(secretsOf(peer)).toEqual([]);
    expect(all).not.toContain("hidden");
  });

  test("--secret NAME=FILE sends the secret with the claim and never prints it", async () => {
    const { peer, host, argv } = await setUpUnclaimedNode(() => claimed, { "/safe/pass": "harbour1\n" });
    const result = await runCctl(host, [...argv, "--secret", "vrrp=/safe/pass"]);
    expect([result.status, secretsOf(peer)]).toEqual([0, [{ vrrp: "harbour1\n" }]]);
    expect(result.all).not.toContain("harbour1");
  });

  test("sends a secret found next to the document only after confirmation", async () => {
    const beside = { "/site/secrets/vrrp": "harbour1", "/site/secrets/other": "x" };
    const { peer, host, argv } = await setUpUnclaimedNode(() => claimed, beside);
    const prompted = await runCctl(host, argv, { answers: ["y"] });
    expect(prompted.err).toContain("The document needs secrets/vrrp, found next to it. Send to the node? [y/N]");
    await runCctl(host, argv, { answers: ["n"] });
    expect((await runCctl(host, argv)).err).toContain("not sending secrets/vrrp (found next to the document)");
    await runCctl(host, [...argv, "--yes"]);
    const sent = { vrrp: "harbour1" };
    expect(secretsOf(peer)).toEqual([sent, undefined, undefined, sent]);
  });

  test("warns about a secret that the document references but nobody supplies", async () => {
    const { host, argv } = await setUpUnclaimedNode(() => claimed);
    const result = await runCctl(host, argv);
    expect(result.err).toContain("the document references /etc/corium/secrets/vrrp, which is not on the node");
    expect(result.err).toContain("--secret vrrp=FILE");
    expect(result.status).toBe(0);
  });

  test.each([
    ["hunter2", "--secret expects NAME=FILE"],
    ["vrrp=hunter2", "file not found"],
    ["hunter 2=/f", "invalid NAME in --secret NAME=FILE: expected up to 64 letters"],
    ["vrpp=/safe/pass", "the document references these secrets: vrrp"],
    ["vrrp=/safe/empty", "the secret vrrp is empty"],
    ["vrrp=/safe/big", "the file is larger than 64 KiB"],
  ])(
    "refuses --secret %s before sending anything, without echoing the FILE argument",
    async (value, expectedMessage) => {
      const files = { "/safe/pass": "hunter2", "/safe/empty": "\n", "/safe/big": "hunter2".repeat(10_000) };
      const { peer, host, argv } = await setUpUnclaimedNode(() => claimed, files);
      const result = await runCctl(host, [...argv, "--secret", value]);
      expect(result.err).toContain(expectedMessage);
      expect(result.all).not.toMatch(/hunter ?2/);
      expect([result.status === 0, peer.requests.length]).toEqual([false, 0]);
    },
  );
});

describe("apply", () => {
  const enrollNode = async (respond: (request: ReceivedRequest) => ScriptedResponse): Promise<FakeHost> => {
    const enrollment = await enrollScriptedNode(respond);
    node = enrollment.node;
    enrollment.host.put("/site/n.yaml", document);
    enrollment.host.put("/site/secrets/vrrp", "harbour1");
    return enrollment.host;
  };
  const nodeMissingSecrets = (missing: readonly string[]) =>
    (({ path }) => {
      if (path === "/v1/operations") return { body: { operations: [] } };
      if (path === "/v1/config?dryRun=true") return { body: { ...sampleApplyPlan, missingSecrets: missing } };
      return { body: { ...sampleApplyPlan, status: "applied", secrets: ["vrrp"] } };
    }) satisfies (request: ReceivedRequest) => ScriptedResponse;

  test("after confirmation, sends missing secrets with a second dry run and with the document", async () => {
    const host = await enrollNode(nodeMissingSecrets(["vrrp"]));
    const result = await runCctl(host, ["apply", "node1", "--file", "/site/n.yaml"], { answers: ["y", "y"] });
    expect(result.err).toContain("Apply this plan, with the secrets vrrp, to node1");
    expect(result.out).toContain("secrets not on the node yet: vrrp");
    expect(result.out).toContain("secrets stored: vrrp");
    expect(node && bodies(node, "/v1/config?dryRun=true")).toEqual([
      { document, prune: [] },
      { document, prune: [], secrets: { vrrp: "harbour1" } },
    ]);
    expect(node && bodies(node, "/v1/config")).toEqual([{ document, prune: [], secrets: { vrrp: "harbour1" } }]);
    expect(result.all).not.toContain("harbour1");
  });

  test("never sends a file that the document does not reference, even if the node reports it missing", async () => {
    const host = await enrollNode(nodeMissingSecrets(["../n.yaml", "other", "__proto__"]));
    host.put("/site/secrets/other", "x");
    await runCctl(host, ["apply", "node1", "--file", "/site/n.yaml", "--yes"]);
    expect(node && bodies(node, "/v1/config")).toEqual([{ document, prune: [] }]);
  });

  test("does not resend a secret that the node has, unless it is passed with --secret", async () => {
    const host = await enrollNode(nodeMissingSecrets([]));
    const argv = ["apply", "node1", "--file", "/site/n.yaml", "--yes"];
    await runCctl(host, argv);
    await runCctl(host, [...argv, "--secret", "vrrp=/site/secrets/vrrp"]);
    expect(node && bodies(node, "/v1/config")).toEqual([
      { document, prune: [] },
      { document, prune: [], secrets: { vrrp: "harbour1" } },
    ]);
  });

  test("sends secrets without a document to a node that is waiting for them", async () => {
    const host = await enrollNode(nodeMissingSecrets([]));
    const argv = ["apply", "node1", "--secret", "vrrp=/site/secrets/vrrp", "--secret", "b=/site/secrets/vrrp"];
    expect((await runCctl(host, argv, { answers: ["n"] })).status).toBe(1);
    expect(node && listReceivedRequests(node)).not.toContain("POST /v1/config");
    const result = await runCctl(host, argv, { answers: ["y"] });
    expect(result.out).toMatch(
      /^will send these secrets to node1 \(\S+\): vrrp, b\nsecrets stored: vrrp, b; the node now continues with them\n$/,
    );
    expect(node && bodies(node, "/v1/config")).toEqual([{ secrets: { vrrp: "harbour1", b: "harbour1" } }]);
  });

  test("says that a node in service needs an apply to replace a secret that it uses", async () => {
    const host = await enrollNode(() => ({ body: { ...sampleApplyPlan, status: "reconciled", secrets: ["proxy"] } }));
    const result = await runCctl(host, ["apply", "node1", "--secret", "proxy=/site/secrets/vrrp", "--yes"]);
    expect(result.out).toEndWith(
      "secrets stored: proxy; to replace a secret that is in use, apply the document again\n",
    );
  });
});
