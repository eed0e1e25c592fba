import { afterEach, describe, expect, test } from "bun:test";
import { fakeHost } from "../../test/support/fake-host.ts";
import { type CctlResult, type CctlRunOptions, runCctl } from "../../test/support/run-cctl.ts";
import { type ScriptedResponse, type ScriptedNode, startScriptedNode } from "../../test/support/scripted-node.ts";

let node: ScriptedNode | undefined;
afterEach(() => node?.close());

type Cctl = (line: string, options?: CctlRunOptions) => Promise<CctlResult>;

async function enrollNode(respond: (path: string) => ScriptedResponse): Promise<Cctl> {
  node = await startScriptedNode(({ path }) => (path === "/v1/health" ? { body: { status: "ok" } } : respond(path)));
  const host = fakeHost({ nowMs: Date.now() });
  await runCctl(host, ["pki", "init"]);
  const { address, fingerprint } = node;
  host.put("/home/ann/.corium/config.yaml", `nodes:\n  ${address}:\n    fingerprint: ${fingerprint}\n    name: n1\n`);
  return (line, options) => runCctl(host, line.split(" "), options);
}

const sentPosts = (): string[] =>
  (node?.requests ?? []).flatMap(({ method, path, body }) => (method === "POST" ? [`${path} ${body}`] : []));

describe("cctl cordon, uncordon, drain", () => {
  test("target the controller itself, or the node named by --node", async () => {
    const cctl = await enrollNode((path) => ({
      body: { node: "w1", cordoned: !path.includes("undo"), changed: !path.includes("undo") },
    }));
    expect((await cctl("cordon n1 --node w1")).out).toBe("w1 is cordoned\n");
    expect((await cctl("uncordon n1")).out).toBe("w1 is schedulable (unchanged)\n");
    await cctl("cordon n1 --undo");
    expect(sentPosts()).toEqual([
      '/v1/lifecycle/cordon {"node":"w1"}',
      "/v1/lifecycle/cordon?undo=true {}",
      "/v1/lifecycle/cordon?undo=true {}",
    ]);
  });

  const operation = { id: "op1", kind: "drain", steps: [], requester: { kind: "local" }, version: "1", createdAtMs: 0 };

  test("drain prompts for confirmation and follows the operation to the end", async () => {
    const cctl = await enrollNode((path) =>
      path.startsWith("/v1/lifecycle/")
        ? { status: 202, body: { draining: "w1", operation: "op1" } }
        : { body: `${JSON.stringify({ ...operation, phase: "succeeded" })}\n` },
    );
    expect((await cctl("drain n1 --node w1", { answers: ["n"] })).status).toBe(1);
    expect(sentPosts()).toEqual([]);
    const result = await cctl("drain n1 --node w1", { answers: ["y"] });
    expect([result.status, result.out, sentPosts()]).toEqual([0, "done\n", ['/v1/lifecycle/drain {"node":"w1"}']]);
  });

  test("a failed drain reports what blocked the pods", async () => {
    const failureReason = "w1 still has pods after 10 min\n  pod shop/web-1 is kept by budget shop/web";
    const cctl = await enrollNode((path) =>
      path.startsWith("/v1/lifecycle/")
        ? { status: 202, body: { draining: "w1", operation: "op1" } }
        : { body: `${JSON.stringify({ ...operation, phase: "failed", failureReason })}\n` },
    );
    const result = await cctl("drain n1 --node w1 --yes");
    expect([result.status, result.err]).toEqual([1, `cctl: drain op1 failed: ${failureReason}\n`]);
  });
});
