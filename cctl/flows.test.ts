/** Tests the requests that cctl sends and how it handles the responses. test/stories runs cctl against the real API. */
import { afterEach, describe, expect, setDefaultTimeout, test } from "bun:test";
import type { ApplyAnswer } from "../api/wire.ts";
import type { Operation } from "../api/records.ts";
import { fakeHost } from "../test/support/fake-host.ts";
import { runCctl } from "../test/support/run-cctl.ts";
import {
  scriptSuccessfulApply,
  type EnrolledScriptedNode,
  enrollScriptedNode,
  sampleApplyOperation,
  listReceivedRequests,
  sampleApplyPlan,
} from "../test/support/scripted-apply.ts";
import {
  type ReceivedRequest,
  type ScriptedResponse,
  type ScriptedNode,
  startScriptedNode,
} from "../test/support/scripted-node.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);

let node: ScriptedNode | undefined;
afterEach(() => node?.close());

async function enrollNode(respond: (request: ReceivedRequest) => ScriptedResponse): Promise<EnrolledScriptedNode> {
  const enrollment = await enrollScriptedNode(respond, () => headers);
  node = enrollment.node;
  return enrollment;
}

let headers: Record<string, string> = {};
afterEach(() => void (headers = {}));

describe("disk add", () => {
  const disks = ["disks[media]: disk /dev/vdc (serial C) has no detectable data and will be overwritten"];
  const plan = { disks, steps: [{ id: "m", title: "mount" }], consequences: [], warnings: [], confirmation: "c1" };
  const adding = ({ path }: ReceivedRequest): ScriptedResponse => {
    if (path === "/v1/disks/add?dryRun=true") return { body: { ...plan, status: "planned" } };
    if (path === "/v1/disks/add") return { status: 202, body: { ...plan, status: "adding", operation: "op1" } };
    return { body: `${JSON.stringify(sampleApplyOperation("succeeded", { kind: "disk-add" }))}\n` };
  };
  const argv = ["disk", "add", "node1", "--file", "/next.yaml"];

  test("shows the disks and sends the confirmed plan, and sends nothing without confirmation", async () => {
    const { host, node: peer } = await enrollNode(adding);
    host.put("/next.yaml", "role: single\n");
    expect((await runCctl(host, argv, { answers: ["n"] })).status).toBe(1);
    expect((await runCctl(host, [...argv, "--dry-run", "--yes"])).status).toBe(0);
    expect(listReceivedRequests(peer)).not.toContain("POST /v1/disks/add");
    expect((await runCctl(host, argv, { answers: ["y"] })).out).toBe(`${disks[0]}\n- mount\nplan c1\ndone\n`);
    await runCctl(host, [...argv, "--yes", "--plan", "c0"]);
    const sent = peer.requests.filter(({ path }) => path === "/v1/disks/add").map(({ body }) => JSON.parse(body));
    expect(sent).toEqual(["c1", "c0"].map((confirmation) => ({ document: "role: single\n", confirmation })));
  });
});

describe("disk replace", () => {
  const steps = [{ id: "raid:data:replace:1:add", title: "add disk /dev/vdd (serial C) to array data" }];
  const replacing = ({ path }: ReceivedRequest): ScriptedResponse => {
    if (path === "/v1/disks/replace?dryRun=true") return { body: { status: "planned", steps, warnings: [] } };
    if (path === "/v1/disks/replace")
      return { status: 202, body: { status: "replacing", steps, warnings: [], operation: "op1" } };
    return { body: `${JSON.stringify(sampleApplyOperation("succeeded", { kind: "disk-replace" }))}\n` };
  };
  const argv = ["disk", "replace", "node1", "data", "--old", "B", "--new", "C"];

  test("shows the plan, prompts, and follows the operation to the end", async () => {
    const { host, node: peer } = await enrollNode(replacing);
    const result = await runCctl(host, [...argv, "--wipe"], { answers: ["y"] });
    expect(result.out).toBe("- add disk /dev/vdd (serial C) to array data\ndone\n");
    const sent = peer.requests.filter(({ path }) => path.startsWith("/v1/disks/replace"));
    expect(sent.map(({ path }) => path)).toEqual(["/v1/disks/replace?dryRun=true", "/v1/disks/replace"]);
    for (const { body } of sent) expect(JSON.parse(body)).toEqual({ array: "data", old: "B", new: "C", wipe: true });
  });

  test("replaces nothing if declined, in a dry run, or without both disks", async () => {
    const { host, node: peer } = await enrollNode(replacing);
    expect((await runCctl(host, argv, { answers: ["n"] })).status).toBe(1);
    expect((await runCctl(host, [...argv, "--dry-run", "--yes"])).status).toBe(0);
    expect((await runCctl(host, argv.slice(0, -2))).status).toBe(2);
    expect(listReceivedRequests(peer)).not.toContain("POST /v1/disks/replace");
  });
});

const unchanged =
  (operations: readonly Operation[]) =>
  ({ path }: ReceivedRequest): ScriptedResponse => ({
    body: path === "/v1/operations" ? { operations } : { ...sampleApplyPlan, status: "unchanged" },
  });

describe("apply", () => {
  test("shows the plan, prompts, applies with the plan's ETag, and follows the operation to the end", async () => {
    const { host, node: peer } = await enrollNode(
      scriptSuccessfulApply([sampleApplyOperation("running"), sampleApplyOperation("succeeded")]),
    );
    const result = await runCctl(host, ["apply", "node1", "--file", "/n.yaml"], { answers: ["y"] });
    expect(result.out).toBe(`plan for node1 (${peer.address})
  + addons[metallb] (safe)

  /etc/k0s/k0s.yaml
    @@ -1 +1 @@
    -a
    +b

  restarts k0scontroller
  pods keep running while k0s restarts
applied: restarted k0scontroller
`);
    expect(result.status).toBe(0);
    expect(
      listReceivedRequests(peer).filter((line) => line !== "GET /v1/health" && line !== "GET /v1/operations"),
    ).toEqual(["POST /v1/config?dryRun=true", "POST /v1/config", "GET /v1/operations/op1?follow=true&heartbeat=true"]);
    const sent = peer.requests.find(({ path }) => path === "/v1/config");
    expect(sent?.headers.get("if-match")).toBe('"e1"');
    expect(JSON.parse(sent?.body ?? "")).toEqual({ document: "role: single\n", prune: [] });
  });

  test.each([
    ["3-ab", '"3-ab"'],
    ['"3-ab"', '"3-ab"'],
    ["*", "*"],
  ])("--if-match %s is sent as a valid ETag even if the shell stripped the quotes", async (flagValue, sent) => {
    const { host, node: peer } = await enrollNode(scriptSuccessfulApply([sampleApplyOperation("succeeded")]));
    await runCctl(host, ["apply", "node1", "--file", "/n.yaml", "--yes", "--if-match", flagValue]);
    expect(peer.requests.find(({ path }) => path === "/v1/config")?.headers.get("if-match")).toBe(sent);
  });

  test.each([[["n"]], [[""]], [undefined]])("applies nothing without confirmation (%j)", async (answers) => {
    const { host, node: peer } = await enrollNode(scriptSuccessfulApply([]));
    const result = await runCctl(
      host,
      ["apply", "node1", "--file", "/n.yaml"],
      answers === undefined ? {} : { answers },
    );
    expect(result.status).toBe(1);
    expect(result.err).toContain("nothing was changed");
    expect(listReceivedRequests(peer)).not.toContain("POST /v1/config");
  });

  test("applies nothing with --dry-run or when the document is unchanged", async () => {
    const { host, node: peer } = await enrollNode(scriptSuccessfulApply([]));
    expect((await runCctl(host, ["apply", "node1", "-f", "/n.yaml", "--dry-run", "--yes"])).status).toBe(0);
    expect(listReceivedRequests(peer)).not.toContain("POST /v1/config");
    peer.close();
    const same = await enrollNode(unchanged([sampleApplyOperation("succeeded")]));
    const result = await runCctl(same.host, ["apply", "node1", "-f", "-", "--yes"], { stdin: "role: single\n" });
    expect(result.out).toContain("unchanged, nothing to do");
    expect(listReceivedRequests(same.node)).not.toContain("POST /v1/config");
  });

  test("refuses the old document instead of reporting unchanged while a change awaits confirmation", async () => {
    const { host, node: peer } = await enrollNode(unchanged([sampleApplyOperation("awaiting-confirmation")]));
    const result = await runCctl(host, ["apply", "node1", "-f", "/n.yaml", "--yes"]);
    expect([result.status, result.out]).toEqual([1, ""]);
    expect(result.err).toContain("a change that is awaiting confirmation (operation op1)");
    expect(result.err).toContain("cctl cancel node1 op1");
    expect(listReceivedRequests(peer)).not.toContain("POST /v1/config");
    const dryRun = await runCctl(host, ["apply", "node1", "-f", "/n.yaml", "--dry-run"]);
    expect(dryRun).toMatchObject({ status: 1, out: expect.stringContaining("unchanged"), err: result.err });
  });

  test("a rolled-back operation fails with the node's reason", async () => {
    const end = sampleApplyOperation("rolled-back", { failureReason: "k0s did not answer in time" });
    const { host } = await enrollNode(scriptSuccessfulApply([end]));
    const result = await runCctl(host, ["apply", "node1", "-f", "/n.yaml", "--yes"]);
    expect(result.err).toBe("cctl: apply op1 failed and was rolled back: k0s did not answer in time\n");
    expect(result.status).toBe(1);
  });

  test("reconnects when the operation stream drops", async () => {
    let calls = 0;
    const { host } = await enrollNode((request) => {
      if (!request.path.startsWith("/v1/operations/")) return scriptSuccessfulApply([])(request);
      calls += 1;
      if (calls === 1) return { body: `${JSON.stringify(sampleApplyOperation("running"))}\n`, breaksOff: true };
      return { body: `${JSON.stringify(sampleApplyOperation(calls === 2 ? "running" : "succeeded"))}\n` };
    });
    expect((await runCctl(host, ["apply", "node1", "-f", "/n.yaml", "--yes"])).status).toBe(0);
    expect(calls).toBe(3);
  });

  test("Ctrl-C during an apply reports that it continues, and how to follow it", async () => {
    const interrupt = new AbortController();
    const { host } = await enrollNode((request) => {
      if (request.path === "/v1/config") interrupt.abort();
      return scriptSuccessfulApply([])(request);
    });
    const result = await runCctl(host, ["apply", "node1", "-f", "/n.yaml", "--yes"], { signal: interrupt.signal });
    expect(result.status).toBe(130);
    expect(result.err).toMatch(/^cctl: stopped watching; if node1 \S+ has started the apply operation, it continues\n/);
    expect(result.err).toContain("cctl operations node1 ID --follow");
  });

  test("refuses an invalid document locally without contacting the node", async () => {
    const { host, node: peer } = await enrollNode(scriptSuccessfulApply([]));
    host.put("/bad.yaml", "role: singel\n");
    const result = await runCctl(host, ["apply", "node1", "-f", "/bad.yaml", "--yes"]);
    expect(result.err).toStartWith("cctl: /bad.yaml is invalid; nothing was sent\n  /bad.yaml:1:7: error: role: ");
    expect(result.status).toBe(1);
    expect(peer.requests).toEqual([]);
  });

  test("a refusal lists every refused change at once", async () => {
    const { host } = await enrollNode(() => ({
      status: 409,
      body: {
        error: "identity can't change",
        reason: "immutable",
        refused: {
          fields: [{ path: "node.name", class: "immutable", old: "a", new: "b" }],
          removed: [{ path: "addons[metallb]", name: "metallb", hint: "kubectl delete chart" }],
        },
      },
    }));
    const result = await runCctl(host, ["apply", "node1", "-f", "/n.yaml", "--yes"]);
    expect(result.err).toBe(`cctl: node1: identity can't change
  node.name: "a" → "b" (immutable)
  addons[metallb]: was removed
    hint: kubectl delete chart
`);
    expect(result.status).toBe(1);
  });

  test("JSON output is the node's response verbatim, including a refusal", async () => {
    const refusal = '{"error":"no",  "reason":"busy"}';
    const { host } = await enrollNode(() => ({ status: 409, body: refusal }));
    const result = await runCctl(host, ["apply", "node1", "-f", "/n.yaml", "--yes", "-o", "json"]);
    expect(result.out).toBe(`${refusal}\n`);
    expect(result.status).toBe(1);
  });
});

describe("apply --confirm-within", () => {
  const argv = ["apply", "node1", "-f", "/n.yaml", "--confirm-within", "2m"];
  const pendingResponse: ApplyAnswer = { ...sampleApplyPlan, status: "awaiting-confirmation", operation: "op1" };
  const waiting = (request: ReceivedRequest): ScriptedResponse =>
    request.path === "/v1/config"
      ? { body: pendingResponse }
      : request.path.endsWith("/confirm")
        ? { body: sampleApplyPlan }
        : scriptSuccessfulApply([])(request);
  const sent = (peer: ScriptedNode): string[] => listReceivedRequests(peer).filter((line) => line.startsWith("POST"));

  test("confirms the change over a new connection after the operator agrees twice", async () => {
    const { host, node: peer } = await enrollNode(waiting);
    expect((await runCctl(host, argv, { answers: ["y", "y"] })).out).toContain("confirmed: restarted k0scontroller");
    expect(JSON.parse(peer.requests.find(({ path }) => path === "/v1/config")?.body ?? "")).toMatchObject({
      confirmWithin: "2m",
    });
    expect(sent(peer)).toEqual(["POST /v1/config?dryRun=true", "POST /v1/config", "POST /v1/operations/op1/confirm"]);
  });

  test("with --yes, prints the confirm command and does not confirm", async () => {
    const { host, node: peer } = await enrollNode(waiting);
    const result = await runCctl(host, [...argv, "--yes"]);
    expect([result.status, result.out.includes("cctl confirm node1 op1")]).toEqual([0, true]);
    expect(sent(peer).at(-1)).toBe("POST /v1/config");
    const json = await runCctl(host, [...argv, "--yes", "-o", "json"]);
    expect(JSON.parse(json.out)).toMatchObject({ status: "awaiting-confirmation", operation: "op1" });
    expect(json.err).toContain("cctl confirm node1 op1");
  });

  test("reports the automatic rollback without prompting when a new connection is rejected", async () => {
    let isLockedOut = false;
    node = await startScriptedNode((request) => {
      if (isLockedOut) return { status: 401, body: { error: "not you" } };
      isLockedOut = request.path === "/v1/config";
      return request.path === "/v1/health" ? { body: { status: "ok" } } : waiting(request);
    });
    const host = fakeHost({ nowMs: Date.now() });
    await runCctl(host, ["pki", "init"]);
    host.put(
      "/home/ann/.corium/config.yaml",
      `nodes:\n  ${node.address}:\n    fingerprint: ${node.fingerprint}\n    name: node1\n`,
    );
    host.put("/n.yaml", "role: single\n");
    const result = await runCctl(host, argv, { answers: ["y", "y"] });
    expect([result.status, result.err.includes("the node will roll back the change automatically")]).toEqual([4, true]);
    expect(sent(node).at(-1)).toBe("POST /v1/config");
  });

  test("refuses an api change without --confirm-within and suggests the flag", async () => {
    const fields = [{ path: "api.enabled", class: "guarded", new: false }] as const;
    const { host, node: peer } = await enrollNode((request) =>
      request.path === "/v1/config?dryRun=true" ? { body: { ...sampleApplyPlan, fields } } : waiting(request),
    );
    const result = await runCctl(host, ["apply", "node1", "-f", "/n.yaml", "--yes"]);
    expect([result.status, result.err.includes("--confirm-within 2m")]).toEqual([1, true]);
    expect(sent(peer)).toEqual(["POST /v1/config?dryRun=true"]);
    const several = await runCctl(host, ["apply", "node1", "node2", ...argv.slice(2)]);
    expect(several.status).toBe(2);
  });

  test("confirm and cancel without an ID use the pending operation", async () => {
    const { host, node: peer } = await enrollNode((request) =>
      request.path === "/v1/operations"
        ? { body: { operations: [sampleApplyOperation("awaiting-confirmation")] } }
        : waiting(request),
    );
    expect((await runCctl(host, ["confirm", "node1"])).status).toBe(0);
    expect((await runCctl(host, ["cancel", "node1"], { answers: ["n"] })).status).toBe(1);
    await runCctl(host, ["cancel", "node1", "--yes"]);
    expect(sent(peer)).toEqual(["POST /v1/operations/op1/confirm", "POST /v1/operations/op1/cancel"]);
  });
});

describe("responses", () => {
  test("escapes terminal control characters in a node's response", async () => {
    const { host } = await enrollNode(() => ({ status: 500, body: { error: "\u001b[2J\nhint: run this" } }));
    const result = await runCctl(host, ["status", "node1"], { isTerminal: true });
    expect(result.err).toContain("cctl: node1: \\x1b[2J\n  hint: run this\n");
    const logs = `${JSON.stringify({ at: "t", unit: "u", message: "\u001b]0;x\u0007\n" })}\n{"not json\n{"mark":"end"}\n`;
    const streamed = await enrollNode(() => ({ body: logs }));
    const shown = await runCctl(streamed.host, ["logs", "node1", "--unit", "u", "--lines", "5", "--raw"], {
      isTerminal: true,
    });
    expect(shown.out).toBe('t  u  \\x1b]0;x\\x07\\n\n{"not json\n');
    expect(streamed.node.requests.map(({ path }) => path)).toEqual(["/v1/logs?unit=u&lines=5&heartbeat=true"]);
  });

  test.each([
    [401, 4],
    [403, 4],
    [409, 1],
    [429, 1],
    [503, 1],
  ])("HTTP %i exits %i", async (status, exit) => {
    const { host } = await enrollNode(() => ({ status, body: { error: "no" } }));
    expect((await runCctl(host, ["status", "node1"])).status).toBe(exit);
  });

  test("diff's exit status tells whether the node is in sync", async () => {
    for (const [state, exit] of [
      ["in-sync", 0],
      ["drifted", 5],
      ["pending", 5],
    ] as const) {
      const { host } = await enrollNode(() => ({ body: { state, reasons: [{ code: "c", message: "m" }] } }));
      const result = await runCctl(host, ["diff", "node1"]);
      expect([result.out, result.status]).toEqual([`${state}\n  c: m\n`, exit]);
    }
    const { host } = await enrollNode(scriptSuccessfulApply([]));
    expect((await runCctl(host, ["diff", "node1", "--file", "/n.yaml"])).status).toBe(5);
  });
});

describe("the previous document", () => {
  test("is fetched from the node, planned, and applied against that plan", async () => {
    const { host, node: peer } = await enrollNode((request) =>
      request.path === "/v1/config/previous"
        ? { body: { document: "role: single # before\n", sha256: "a", at: "t", by: "ann" } }
        : scriptSuccessfulApply([sampleApplyOperation("succeeded")])(request),
    );
    const result = await runCctl(host, ["apply", "node1", "--previous", "--yes"]);
    expect([result.status, result.err]).toEqual([0, ""]);
    const bodies = peer.requests.filter(({ method }) => method === "POST").map(({ body }) => body);
    expect(bodies.map((body) => JSON.parse(String(body)) as unknown)).toEqual(
      [1, 2].map(() => ({ document: "role: single # before\n", prune: [] })),
    );
    const both = await runCctl(host, ["apply", "node1", "--previous", "--file", "/n.yaml"]);
    expect(both.status).toBe(2);
  });
});

describe("enroll", () => {
  const respond = ({ path, body }: ReceivedRequest): ScriptedResponse => {
    if (path !== "/v1/enroll") return { status: 404, body: { error: "no" } };
    const { acknowledge } = JSON.parse(body) as { acknowledge?: boolean };
    if (acknowledge !== true) {
      return { status: 409, body: { error: "it would become node9 of cluster x", reason: "would-bootstrap" } };
    }
    return { body: { enrolled: true, operatorCA: "SHA256:x", operation: "op1" } };
  };

  test("prompts for the fingerprint, the claim code and consent to the node's own document", async () => {
    const { host, node: peer } = await enrollNode(respond);
    host.drop("/home/ann/.corium/config.yaml");
    const result = await runCctl(host, ["enroll", peer.address, "--name", "node9"], {
      answers: ["y", "ABCD-EFGH", "yes"],
    });
    expect(result.err).toContain(`presents this fingerprint:\n\n  ${peer.fingerprint}\n\n`);
    expect(result.err).toContain("it would become node9 of cluster x");
    expect(result.out).toBe(
      `claimed ${peer.address} with fingerprint ${peer.fingerprint}\nNext: cctl operations node9 op1 --follow\n`,
    );
    expect(result.status).toBe(0);
    expect(host.text("/home/ann/.corium/config.yaml")).toContain("name: node9");
    expect(peer.requests.slice(1).map(({ body }) => JSON.parse(body).code)).toEqual(["ABCD-EFGH", "ABCD-EFGH"]);
  });

  test("sends no request if the fingerprint is not confirmed", async () => {
    const { host, node: peer } = await enrollNode(respond);
    const result = await runCctl(host, ["enroll", peer.address, "--code", "ABCD-EFGH"], { answers: ["n"] });
    expect(result.err).toContain("the fingerprint was not confirmed, so nothing was sent");
    const other = `SHA256:${"A".repeat(43)}`;
    const scripted = await runCctl(host, ["enroll", peer.address, "--code", "x", "--fingerprint", other, "--yes"]);
    expect(scripted.err).toContain("presented a different certificate fingerprint than expected; no request was sent");
    expect(peer.requests).toEqual([]);
  });

  test("--wipe-own must be typed out or confirmed with --yes, or nothing is sent", async () => {
    const { host, node: peer } = await enrollNode(respond);
    const argv = [
      "enroll",
      peer.address,
      "--code",
      "x",
      "--fingerprint",
      peer.fingerprint,
      "--wipe-own",
      "--own-patch",
    ];
    expect((await runCctl(host, argv, { answers: ["yes"] })).err).toContain("nothing was sent");
    expect((await runCctl(host, argv)).err).toContain("--wipe-own needs confirmation and there is no terminal");
    expect(peer.requests).toEqual([]);
    expect((await runCctl(host, argv, { answers: ["wipe-own"] })).status).toBe(0);
    expect((await runCctl(host, [...argv, "--yes"])).status).toBe(0);
    const claims = peer.requests.filter(({ method }) => method === "POST");
    expect(claims.map(({ body }) => JSON.parse(body).wipeOwn)).toEqual([true, true]);
    await runCctl(host, argv.toSpliced(6, 1));
    expect(JSON.parse(peer.requests.at(-1)?.body ?? "{}").wipeOwn).toBeUndefined();
  });

  test("a refused claim pins nothing", async () => {
    const { host, node: peer } = await enrollNode(() => ({ status: 401, body: { error: "wrong code" } }));
    host.drop("/home/ann/.corium/config.yaml");
    const argv = ["enroll", peer.address, "--code", "x", "--fingerprint", peer.fingerprint];
    expect((await runCctl(host, argv)).status).toBe(4);
    expect(host.text("/home/ann/.corium/config.yaml")).toBeUndefined();
  });
});

test("trust pins a node that was claimed after the store was created", async () => {
  const { host, node: peer } = await enrollNode(scriptSuccessfulApply([]));
  host.put("/home/ann/.corium/config.yaml", "nodes: {}\n");
  const lost = await runCctl(host, ["health", peer.address]);
  expect(lost.err).toContain(`cctl trust ${peer.address}`);
  const argv = ["trust", peer.address, "--fingerprint", peer.fingerprint, "--name", "n1"];
  expect(await runCctl(host, argv)).toMatchObject({ status: 0 });
  expect(await runCctl(host, ["health", "n1"])).toMatchObject({ status: 0 });
  const other = peer.fingerprint.replace(/:./, ":-");
  expect(await runCctl(host, ["trust", peer.address, "--fingerprint", other])).toMatchObject({ status: 2 });
});

test("trust recognizes a known node at a new address and keeps its name, and forget removes it", async () => {
  const { host, node: peer } = await enrollNode(scriptSuccessfulApply([]));
  const store = "/home/ann/.corium/config.yaml";
  // Simulate a pin at the node's previous address.
  host.put(store, (host.text(store) ?? "").replace(peer.address, "127.0.0.1:1"));
  const gone = await runCctl(host, ["health", "node1"]);
  expect([gone.status, gone.err]).toEqual([3, expect.stringContaining("cctl trust NEW-ADDRESS")]);
  // No terminal is needed, because the fingerprint is already known.
  const moved = await runCctl(host, ["trust", peer.address]);
  expect([moved.status, moved.out]).toEqual([0, expect.stringContaining("Next: cctl status node1\n")]);
  expect(await runCctl(host, ["health", "node1"])).toMatchObject({ status: 0 });

  expect(await runCctl(host, ["forget", "node1"])).toMatchObject({ status: 0 });
  const unknown = await runCctl(host, ["forget", "node1"]);
  expect([unknown.status, unknown.err]).toEqual([1, expect.stringContaining("'node1' is not in the local node list")]);
  expect(host.text(store)).not.toContain(peer.fingerprint);
});
