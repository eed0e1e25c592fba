/** Secrets that a document names as files, on their way from the operator's machine to the node. */
import { afterEach, describe, expect, setDefaultTimeout, test } from "bun:test";
import { fakeHost, type FakeHost } from "../../test/support/fake-host.ts";
import { runCctl } from "../../test/support/run-cctl.ts";
import { enrollScripted, paths, plan } from "../../test/support/scripted-apply.ts";
import { type Received, type Scripted, type ScriptedNode, scriptedNode } from "../../test/support/scripted-node.ts";

/** For what hangs; no measure of a loaded machine, which is many times slower. */
setDefaultTimeout(120_000);

const document = `role: controller
cluster: { name: harbour, endpoint: 10.0.0.10 }
ha: { enabled: true, virtualIP: 10.0.0.10/24, authPassFrom: { file: /etc/corium/secrets/vrrp } }
`;
const unknownField: Scripted = {
  status: 400,
  body: {
    error: "the body is not what this route takes; see problems",
    reason: "invalid-body",
    problems: [{ severity: "error", code: "unrecognized_keys", path: "", message: 'unrecognized key: "secrets"' }],
  },
};

let node: ScriptedNode | undefined;
afterEach(() => node?.close());

const bodies = (of: ScriptedNode, path: string): unknown[] =>
  of.requests.filter((request) => request.path === path).map(({ body }) => JSON.parse(body) as unknown);

describe("enroll", () => {
  const claimed = { body: { enrolled: true, operatorCA: "SHA256:x" } };

  async function unclaimed(answer: (request: Received) => Scripted, files: Readonly<Record<string, string>> = {}) {
    const peer = (node = await scriptedNode(answer));
    const host = fakeHost({ nowMs: Date.now(), files: { "/site/n.yaml": document, ...files } });
    await runCctl(host, ["pki", "init"]);
    const argv = ["enroll", peer.address, "--config", "/site/n.yaml", "--code", "C", "--fingerprint", peer.fingerprint];
    return { peer, host, argv };
  }
  const secretsOf = (peer: ScriptedNode): unknown[] =>
    bodies(peer, "/v1/enroll").map((body) => (body as { secrets?: unknown }).secrets);

  test("a secret could be named in a document, but not be sent: --secret NAME=FILE sends it with the claim", async () => {
    const { peer, host, argv } = await unclaimed(() => claimed, { "/safe/pass": "harbour1\n" });
    const ran = await runCctl(host, [...argv, "--secret", "vrrp=/safe/pass"]);
    expect([ran.status, secretsOf(peer)]).toEqual([0, [{ vrrp: "harbour1\n" }]]);
    expect(ran.all).not.toContain("harbour1");
  });

  test("one that lies beside the document is sent after asking, and not without an answer", async () => {
    const beside = { "/site/secrets/vrrp": "harbour1", "/site/secrets/other": "x" };
    const { peer, host, argv } = await unclaimed(() => claimed, beside);
    const asked = await runCctl(host, argv, { answers: ["y"] });
    expect(asked.err).toContain("The document wants secrets/vrrp, found beside it. Send along? [y/N]");
    await runCctl(host, argv, { answers: ["n"] });
    expect((await runCctl(host, argv)).err).toContain("secrets/vrrp beside the document is not sent");
    await runCctl(host, [...argv, "--yes"]);
    const sent = { vrrp: "harbour1" };
    expect(secretsOf(peer)).toEqual([sent, undefined, undefined, sent]);
  });

  test("one that is nowhere is told before the node misses it", async () => {
    const { host, argv } = await unclaimed(() => claimed);
    const ran = await runCctl(host, argv);
    expect(ran.err).toContain("the document wants /etc/corium/secrets/vrrp, which is not on the node");
    expect(ran.err).toContain("--secret vrrp=FILE");
    expect(ran.status).toBe(0);
  });

  test("a node of an earlier release is claimed as before, unless a secret was asked for by name", async () => {
    const old = ({ body }: Received): Scripted => (body.includes('"secrets"') ? unknownField : claimed);
    const { peer, host, argv } = await unclaimed(old, { "/site/secrets/vrrp": "harbour1" });
    const ran = await runCctl(host, [...argv, "--yes"]);
    expect([ran.status, secretsOf(peer)]).toEqual([0, [{ vrrp: "harbour1" }, undefined]]);
    expect(ran.err).toContain("it is claimed without vrrp");
    const named = await runCctl(host, [...argv, "--secret", "vrrp=/site/secrets/vrrp"]);
    expect([named.status, secretsOf(peer).length]).toEqual([1, 3]);
    expect(named.err).toContain("runs a release that takes no secrets");
  });

  test.each([
    ["hunter2", "--secret wants NAME=FILE"],
    ["vrrp=hunter2", "there is no such file"],
    ["hunter 2=/f", "NAME is up to 64 letters"],
    ["vrpp=/safe/pass", "it names vrrp"],
    ["vrrp=/safe/empty", "the secret vrrp is empty"],
    ["vrrp=/safe/big", "it is larger than 64 KiB"],
  ])(
    "--secret %s is refused before anything is sent, and what was typed for a file is not shown",
    async (value, why) => {
      const files = { "/safe/pass": "hunter2", "/safe/empty": "\n", "/safe/big": "hunter2".repeat(10_000) };
      const { peer, host, argv } = await unclaimed(() => claimed, files);
      const ran = await runCctl(host, [...argv, "--secret", value]);
      expect(ran.err).toContain(why);
      expect(ran.all).not.toMatch(/hunter ?2/);
      expect([ran.status === 0, peer.requests.length]).toEqual([false, 0]);
    },
  );
});

describe("apply", () => {
  const enrolled = async (answer: (request: Received) => Scripted): Promise<FakeHost> => {
    const made = await enrollScripted(answer);
    node = made.node;
    made.host.put("/site/n.yaml", document);
    made.host.put("/site/secrets/vrrp", "harbour1");
    return made.host;
  };
  const taking = (missing: readonly string[]) =>
    (({ path }) => {
      if (path === "/v1/operations") return { body: { operations: [] } };
      if (path === "/v1/config?dryRun=true") return { body: { ...plan, missingSecrets: missing } };
      return { body: { ...plan, status: "applied", secrets: ["vrrp"] } };
    }) satisfies (request: Received) => Scripted;

  test("what the node misses is sent when the operator has agreed, with a second plan and with the document", async () => {
    const host = await enrolled(taking(["vrrp"]));
    const ran = await runCctl(host, ["apply", "node1", "--file", "/site/n.yaml"], { answers: ["y", "y"] });
    expect(ran.err).toContain("Apply this, with the secrets vrrp, to node1");
    expect(ran.out).toContain("secrets not on the node yet: vrrp");
    expect(ran.out).toContain("secrets taken: vrrp");
    expect(node && bodies(node, "/v1/config?dryRun=true")).toEqual([
      { document },
      { document, secrets: { vrrp: "harbour1" } },
    ]);
    expect(node && bodies(node, "/v1/config")).toEqual([{ document, secrets: { vrrp: "harbour1" } }]);
    expect(ran.all).not.toContain("harbour1");
  });

  test("a node gets no file that the document does not name, whatever it says that it misses", async () => {
    const host = await enrolled(taking(["../n.yaml", "other", "__proto__"]));
    host.put("/site/secrets/other", "x");
    await runCctl(host, ["apply", "node1", "--file", "/site/n.yaml", "--yes"]);
    expect(node && bodies(node, "/v1/config")).toEqual([{ document }]);
  });

  test("what the node has is not sent again, unless it is given", async () => {
    const host = await enrolled(taking([]));
    const argv = ["apply", "node1", "--file", "/site/n.yaml", "--yes"];
    await runCctl(host, argv);
    await runCctl(host, [...argv, "--secret", "vrrp=/site/secrets/vrrp"]);
    expect(node && bodies(node, "/v1/config")).toEqual([{ document }, { document, secrets: { vrrp: "harbour1" } }]);
  });

  test("without a document they go to a node that waits for one", async () => {
    const host = await enrolled(taking([]));
    const argv = ["apply", "node1", "--secret", "vrrp=/site/secrets/vrrp", "--secret", "b=/site/secrets/vrrp"];
    expect((await runCctl(host, argv, { answers: ["n"] })).status).toBe(1);
    expect(node && paths(node)).not.toContain("POST /v1/config");
    const ran = await runCctl(host, argv, { answers: ["y"] });
    expect(ran.out).toBe("taken: vrrp, b; the node goes on with it\n");
    expect(node && bodies(node, "/v1/config")).toEqual([{ secrets: { vrrp: "harbour1", b: "harbour1" } }]);
  });

  test("a node of an earlier release says so before anybody agrees to a plan", async () => {
    const host = await enrolled(({ body }) => (body.includes('"secrets"') ? unknownField : { body: plan }));
    const ran = await runCctl(host, ["apply", "node1", "-f", "/site/n.yaml", "--secret", "vrrp=/site/secrets/vrrp"]);
    expect(ran.err).toContain("runs a release that takes no secrets");
    expect(node && paths(node)).not.toContain("POST /v1/config");
  });
});
