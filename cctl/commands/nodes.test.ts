/**
 * Tests node names: the status of several nodes, `cctl nodes`, `cctl rename`, and which node keeps a contested name.
 */
import { afterEach, describe, expect, setDefaultTimeout, spyOn, test } from "bun:test";
import { parse as parseYaml } from "yaml";
import { fakeHost } from "../../test/support/fake-host.ts";
import { type CctlRunOptions, runCctl } from "../../test/support/run-cctl.ts";
import { type ScriptedNode, startScriptedNode } from "../../test/support/scripted-node.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);

const started: ScriptedNode[] = [];
afterEach(() => {
  for (const node of started.splice(0)) node.close();
});

const statusOf = (hostname: string) => ({
  hostname,
  phase: "in-service",
  role: "worker",
  cluster: "shop",
  os: { name: "Debian", kernel: "6.12", booted: { version: "0.1.0" } },
  health: { verdict: "healthy", uptimeSeconds: 1, checks: [] },
  management: { claimedBy: "SHA256:abc" },
  storage: { arrays: [], mounts: [] },
  overlay: [],
  macAddresses: [],
  certificates: [],
  config: { state: "in-sync", reasons: [] },
});

async function startNode(hostname: string, refusal?: object): Promise<ScriptedNode> {
  const node = await startScriptedNode(({ path }) => {
    if (refusal !== undefined) return { status: 403, body: refusal };
    return { body: path === "/v1/node" ? statusOf(hostname) : {} };
  });
  started.push(node);
  return node;
}

type Pin = Pick<ScriptedNode, "address" | "fingerprint">;
const OLD_FINGERPRINT = `SHA256:${"A".repeat(43)}`;
const dead: Pin = { address: "127.0.0.1:1", fingerprint: OLD_FINGERPRINT };

async function cctlWithNodes(nodes: Readonly<Record<string, Pin>>) {
  const host = fakeHost({ nowMs: Date.now() });
  const cctl = (line: string, options?: CctlRunOptions) => runCctl(host, line.split(" "), options);
  await cctl("pki init");
  for (const [name, { address, fingerprint }] of Object.entries(nodes)) {
    await cctl(`trust ${address} --fingerprint ${fingerprint} --name ${name}`);
  }
  host.put("/n1.yaml", "role: single\nnode:\n  name: n1\n");
  const pins = async (): Promise<unknown> => JSON.parse((await cctl("nodes --offline -ojson")).out).nodes;
  return { cctl, pins };
}

const pin = ({ address, fingerprint }: Pin, name?: string) => ({ address, fingerprint, ...(name && { name }) });

test("a store of 1,000 nodes is read once, and every node is listed", async () => {
  const host = fakeHost({ nowMs: Date.now() });
  await runCctl(host, ["pki", "init"]);
  const node = await startNode("n");
  const entries = Array.from({ length: 1_000 }, (_, at) => {
    const { address, fingerprint } = at === 999 ? node : { ...dead, address: `127.0.${at >> 7}.${(at & 127) + 1}:1` };
    return `  ${address}: {fingerprint: "${fingerprint}", name: n${at}}\n`;
  });
  host.put("/home/ann/.corium/config.yaml", `nodes:\n${entries.join("")}`);
  const read = spyOn(host.files, "read");
  const { status, out } = await runCctl(host, ["nodes"]);
  expect([status, out.match(/ unreachable$/gm)?.length]).toEqual([0, 999]);
  expect(out).toMatch(/^n999 .* healthy\n$/m);
  expect(read.mock.calls.filter(([path]) => path.endsWith("/config.yaml"))).toHaveLength(1);
});

describe("status of several nodes", () => {
  test("an unreachable node does not hide the nodes after it", async () => {
    const { cctl } = await cctlWithNodes({ n1: await startNode("n1"), n2: dead, n3: await startNode("shop-3") });
    const result = await cctl("status n1 n2 n3");
    expect(result.out.match(/^(node|health) .*/gm)).toEqual([
      "node         n1, worker, cluster shop, in-service",
      "health       healthy, up 1s",
      "node         n2",
      "health       unknown: n2 (127.0.0.1:1) refused the connection",
      "node         shop-3, local name n3, worker, cluster shop, in-service",
      "health       healthy, up 1s",
    ]);
    expect([result.status, result.err]).toEqual([3, "cctl: failed to get the status of n2 (1 of 3 nodes)\n"]);
    expect(await cctl("status")).toEqual(result);
    expect((await cctl("status n1 n3 --check")).status).toBe(0);
  });

  test("JSON output has one response per line, and the first failed node sets the exit status", async () => {
    const refusal = { error: "not for you" };
    const { cctl } = await cctlWithNodes({ n1: await startNode("n1", refusal), n2: dead, n3: await startNode("n3") });
    const result = await cctl("status -ojson");
    expect(result.out).toBe(`${JSON.stringify(refusal)}\n${JSON.stringify(statusOf("n3"))}\n`);
    expect(result.err).toContain("\n  n1: not for you\n  n2 (127.0.0.1:1) refused the connection\n");
    expect(result.status).toBe(4);
  });

  test("escapes control characters in a node's role, phase and verdict", async () => {
    const red = "\u001b[31m";
    const { health, config, ...rest } = statusOf("n1");
    const body = {
      ...rest,
      role: red,
      phase: red,
      health: { ...health, verdict: red },
      config: { ...config, state: red },
    };
    const node = await startScriptedNode(() => ({ body }));
    started.push(node);
    const { out } = await (await cctlWithNodes({ n1: node })).cctl("status");
    expect(out.match(/\\x1b\[31m/g)).toHaveLength(4);
  });

  test("escapes control characters in an event's severity, an audit status and a diff's state", async () => {
    const red = "\u001b[31m";
    const row = { seq: 1, atMs: 0, kind: "", message: "", route: "", outcome: "", requester: { kind: "local" } };
    const body = `${JSON.stringify({ ...row, severity: red, status: red, state: red, reasons: [] })}\n`;
    const node = await startScriptedNode(({ path }) => ({
      body: path.includes("heartbeat") ? `${body}{"mark":"end"}\n` : body,
    }));
    started.push(node);
    const { cctl } = await cctlWithNodes({ n1: node });
    for (const verb of ["events", "audit", "diff"]) expect((await cctl(`${verb} n1`)).out).toContain("\\x1b[31m");
  });

  test("YAML output has one document per node", async () => {
    const { cctl } = await cctlWithNodes({ n1: await startNode("n1"), n2: await startNode("n2") });
    expect((await cctl("status -oyaml")).out.match(/^(---|hostname.*)/gm)).toEqual([
      "hostname: n1",
      "---",
      "hostname: n2",
    ]);
  });

  test("--watch continues despite an unreachable node until Ctrl-C", async () => {
    const stop = new AbortController();
    let requestCount = 0;
    const node = await startScriptedNode(() => {
      if ((requestCount += 1) === 3) stop.abort();
      return { body: statusOf("n1") };
    });
    started.push(node);
    const result = await (await cctlWithNodes({ n1: node, n2: dead })).cctl("status -w", { signal: stop.signal });
    expect([result.status, result.out.match(/unknown: n2/g)?.length]).toEqual([130, 2]);
  });
});

describe("names", () => {
  test("nodes prints one line per node, and the reason for an unreachable one", async () => {
    const n1 = await startNode("n1");
    const { cctl } = await cctlWithNodes({ n1, n2: dead });
    const result = await cctl("nodes");
    expect([result.status, ...result.out.replace(/ +/g, " ").split("\n")]).toEqual([
      0,
      "NAME ADDRESS ROLE CLUSTER PHASE RELEASE IMAGE CONFIG BACKUP HEALTH",
      "n2 127.0.0.1:1 - - - - - - unknown unreachable",
      `n1 ${n1.address} worker shop in-service 0.1.0 - in-sync unknown healthy`,
      "",
    ]);
    expect(result.err).toBe("cctl: n2 (127.0.0.1:1) refused the connection\n");
    expect(JSON.parse((await cctl("nodes -ojson")).out).nodes).toMatchObject([
      { ...pin(n1, "n1"), status: statusOf("n1") },
      { ...pin(dead, "n2"), error: { code: "unreachable" } },
    ]);
  });

  test("nodes shows the age of each image and a waiting security fix, and the node stays healthy", async () => {
    const status = statusOf("n1");
    const booted = { version: "0.1.0", builtAt: "2026-01-01T00:00:00.000Z", ageDays: 400 };
    const body = {
      ...status,
      os: { ...status.os, booted },
      automatic: { duty: "look", securityFix: { version: "0.1.1" } },
    };
    const n1 = await startScriptedNode(() => ({ body }));
    started.push(n1);
    const { cctl } = await cctlWithNodes({ n1 });
    expect((await cctl("nodes")).out).toMatch(/ 0\.1\.0 +400 days old, SECURITY FIX WAITING +in-sync .* healthy\n$/);
    const checked = await cctl("status n1 --check");
    expect([checked.status, checked.out]).toEqual([0, expect.stringContaining("built 2026-01-01 (400 days ago)\n")]);
  });

  test("the HEALTH column shows a short code for a refusal, and the message goes to stderr", async () => {
    const { cctl } = await cctlWithNodes({
      n1: await startNode("n1", { error: "the client certificate was revoked" }),
    });
    const result = await cctl("nodes");
    expect([result.out, result.err]).toEqual([
      expect.stringMatching(/- +unknown +not-authorised\n$/),
      "cctl: n1: the client certificate was revoked\n",
    ]);
  });

  test("trust reports that a known node has moved", async () => {
    const n1 = await startNode("n1");
    const { cctl } = await cctlWithNodes({ n1: { ...n1, address: dead.address } });
    expect((await cctl(`trust ${n1.address}`)).err).toBe(
      `cctl: note: n1 has moved from ${dead.address} to ${n1.address}\n`,
    );
    expect((await cctl(`trust ${n1.address}`)).err).toBe("");
  });

  test("enroll warns about a name that rename would refuse, and reports that it sent the document", async () => {
    const { address, fingerprint } = await startNode("n1");
    const { cctl } = await cctlWithNodes({});
    const result = await cctl(`enroll ${address} --fingerprint ${fingerprint} --name a;b -f /n1.yaml`);
    expect([result.status, result.err]).toEqual([0, expect.stringContaining("'a;b' is hard to use as a node name")]);
    expect(result.out).toEndWith(`the node accepted the document from /n1.yaml\nNext: cctl status ${address}\n`);
  });

  test.each(["status", "pki export", "access ssh list"])(
    "%s prints the common error when no node is known",
    async (line) => {
      const { cctl } = await cctlWithNodes({});
      expect(await cctl(line)).toMatchObject({
        status: 2,
        err: expect.stringContaining("the local node list is empty"),
      });
    },
  );

  test("suggests the nearest node name for a mistyped one", async () => {
    const { cctl } = await cctlWithNodes({ harbour: await startNode("n1") });
    for (const line of ["status harbor", "reboot harbor -y", "forget harbor", "rename harbor x"]) {
      expect(await cctl(line)).toMatchObject({ status: 1, err: expect.stringContaining("did you mean harbour?") });
    }
    const numbered = await cctlWithNodes({ n1: dead, n2: await startNode("n2") });
    expect((await numbered.cctl("status n4")).err).toContain("did you mean n1 or n2?");
    expect((await cctl("status Harbour")).status).toBe(0);
  });

  test.each([
    ["json", JSON.parse],
    ["yaml", parseYaml],
  ])("trust and forget print the node's entry with -o %s", async (format, parse: (text: string) => unknown) => {
    const { cctl, pins } = await cctlWithNodes({});
    const run = async (line: string): Promise<unknown> => {
      const result = await cctl(`${line} -o ${format}`);
      expect(result.status).toBe(0);
      return parse(result.out);
    };
    const trust = `trust ${dead.address} --fingerprint ${dead.fingerprint}`;
    expect(await run(`${trust} --name n1`)).toStrictEqual(pin(dead, "n1"));
    expect(await run("forget n1")).toStrictEqual(pin(dead, "n1"));
    expect(await run(trust)).toStrictEqual(pin(dead));
    expect(await run(`forget ${dead.address}`)).toStrictEqual(pin(dead));
    expect(await pins()).toEqual([]);
  });

  test("rename refuses a name that is taken or invalid", async () => {
    const other = { address: "127.0.0.1:2", fingerprint: `SHA256:${"B".repeat(43)}` };
    const { cctl, pins } = await cctlWithNodes({ n1: dead, n2: other });
    expect(await cctl("rename n1 n2")).toMatchObject({
      status: 1,
      err: expect.stringContaining("is already named n2"),
    });
    for (const name of ["10.0.0.5", "a;b", "a:1", ""]) expect((await cctl(`rename n1 ${name}`)).status).toBe(2);
    expect((await cctl("rename n1 n3")).out).toBe("renamed n1 (127.0.0.1:1) to n3\n");
    expect(await pins()).toEqual([pin(other, "n2"), pin(dead, "n3")]);
  });

  test.each(["enroll", "trust"])(
    "a reinstalled node keeps its name after %s, once its new fingerprint is verified",
    async (verb) => {
      const reinstalled = await startNode("corium");
      const before = { address: reinstalled.address, fingerprint: OLD_FINGERPRINT };
      const { cctl, pins } = await cctlWithNodes({ n1: dead });
      await cctl(`trust ${reinstalled.address} --fingerprint ${OLD_FINGERPRINT}`);
      expect((await cctl("status n1")).err).toContain(
        `n1 (${reinstalled.address}) presented a different certificate fingerprint`,
      );
      expect((await cctl(`${verb} n1 --yes`)).status).toBe(2);
      const declined = await cctl(`${verb} n1`, { answers: ["n"] });
      expect([declined.status, declined.err]).toEqual([
        1,
        expect.stringContaining("DIFFERS from the saved fingerprint of n1"),
      ]);
      expect([await pins(), reinstalled.requests]).toEqual([[pin(before, "n1")], []]);

      const result = await cctl(`${verb} ${reinstalled.address}`, { answers: ["y", "CODE"] });
      expect([result.status, result.err]).toEqual([0, expect.stringContaining("the node keeps the name n1")]);
      expect(await pins()).toEqual([pin(reinstalled, "n1")]);
    },
  );

  test("a node reinstalled at another address takes over its name from the unreachable entry", async () => {
    const reinstalled = await startNode("n1");
    const { cctl, pins } = await cctlWithNodes({ n1: dead });
    const result = await cctl(`enroll ${reinstalled.address} --fingerprint ${reinstalled.fingerprint} -f /n1.yaml`);
    expect(result.err).toContain("if that node is gone: cctl forget 127.0.0.1:1\n");
    expect(await pins()).toEqual([pin(dead), pin(reinstalled, "n1")]);
  });

  test("a document's node name is not taken from a node that still responds", async () => {
    const [first, second] = [await startNode("n1"), await startNode("n1")];
    const { cctl, pins } = await cctlWithNodes({ n1: first });
    const result = await cctl(`enroll ${second.address} --fingerprint ${second.fingerprint} -f /n1.yaml`);
    expect(result.err).toContain(`the name n1 stays with the node that responds at ${first.address}`);
    expect(await pins()).toEqual([pin(second), pin(first, "n1")]);
  });

  test("a different machine at a known address gets the name from its own document", async () => {
    const other = await startNode("n1");
    const { cctl, pins } = await cctlWithNodes({ vault: { address: other.address, fingerprint: OLD_FINGERPRINT } });
    const result = await cctl(`enroll ${other.address} --fingerprint ${other.fingerprint} -f /n1.yaml`);
    expect(result.err).toContain(`cctl trust ADDR --name vault --fingerprint ${OLD_FINGERPRINT}\n`);
    expect(await pins()).toEqual([pin(other, "n1")]);
  });

  test("trust NAME prompts before giving the name to another known node at that address", async () => {
    const other = await startNode("other");
    const { cctl, pins } = await cctlWithNodes({ n1: { address: other.address, fingerprint: OLD_FINGERPRINT } });
    await cctl(`trust ${dead.address} --fingerprint ${other.fingerprint}`);
    const before = await pins();
    expect((await cctl("trust n1 --yes")).status).toBe(2);
    expect((await cctl("trust n1", { answers: ["n"] })).err).toContain("DIFFERS from the saved fingerprint of n1");
    expect(await pins()).toEqual(before);
    // Trusting by address treats it as the other node having moved, so it does not get the name n1.
    expect((await cctl(`trust ${other.address}`)).err).toContain(`--name n1 --fingerprint ${OLD_FINGERPRINT}\n`);
    expect((await cctl("reboot n1 --yes")).status).toBe(1);
    expect(other.requests).toEqual([]);
  });

  test("rename refuses another node's host name, or its name in a different case", async () => {
    const host = { address: "db.example.net:7443", fingerprint: `SHA256:${"B".repeat(43)}` };
    const { cctl } = await cctlWithNodes({ n1: dead, n2: host });
    for (const name of ["DB.example.net", "N2"]) {
      expect(await cctl(`rename n1 ${name}`)).toMatchObject({ status: 1, err: expect.stringContaining(host.address) });
    }
    for (const line of ["n2 db.example.net", "n1 N1"]) expect((await cctl(`rename ${line}`)).status).toBe(0);
  });

  test("trust suggests forgetting the old address of an unnamed node that has moved", async () => {
    const moved = await startNode("moved");
    const { cctl } = await cctlWithNodes({});
    await cctl(`trust ${dead.address} --fingerprint ${moved.fingerprint}`);
    expect((await cctl(`trust ${moved.address}`)).err).toContain(`cctl forget ${dead.address}\n`);
    await cctl(`forget ${dead.address}`);
    expect((await cctl("status")).status).toBe(0);
  });

  test("restart takes its unit as an operand or as a flag", async () => {
    const n1 = await startNode("n1");
    const { cctl } = await cctlWithNodes({ n1 });
    for (const unit of ["k0sworker", "--unit k0sworker"]) expect((await cctl(`restart n1 ${unit} -y`)).status).toBe(0);
    const posted = n1.requests.filter(({ method }) => method === "POST").map(({ path }) => path);
    expect(posted).toEqual(["/v1/services/k0sworker/restart", "/v1/services/k0sworker/restart"]);
  });
});
