/** Tests `cctl reset` against a scripted node. */
import { afterEach, describe, expect, test } from "bun:test";
import type { ResetAnswer } from "../../api/wire.ts";
import type { Operation } from "../../api/records.ts";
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

const plan: ResetAnswer = {
  status: "planned",
  hostname: "shop-1",
  erased: ["k0s with its data"],
  kept: ["array data on serial A"],
  left: ["files below /srv"],
  skipped: ["leaving etcd: a worker is not an etcd member"],
  steps: [{ id: "reset:stop", title: "stop k0s and every pod" }],
};
const operation = (more: Partial<Operation>): Operation => ({
  id: "op1",
  kind: "reset",
  phase: "running",
  steps: [],
  requester: { kind: "local" },
  version: "1.0.0",
  createdAtMs: 0,
  ...more,
});

async function enrollNode(
  lines: readonly Operation[],
  override?: (path: string) => ScriptedResponse | undefined,
): Promise<{ host: FakeHost; node: ScriptedNode }> {
  const respond = ({ path, method }: ReceivedRequest): ScriptedResponse => {
    if (path === "/v1/health" && method === "GET") return { body: { status: "ok" } };
    const overridden = override?.(path);
    if (overridden !== undefined) return overridden;
    if (path === "/v1/lifecycle/reset?dryRun=true") return { body: plan };
    if (path === "/v1/lifecycle/reset")
      return { status: 202, body: { ...plan, status: "resetting", operation: "op1" } };
    return { body: lines.map((line) => `${JSON.stringify(line)}\n`).join("") };
  };
  node = await startScriptedNode(respond);
  const host = fakeHost({ nowMs: Date.now() });
  await runCctl(host, ["pki", "init"]);
  const pinned = `nodes:\n  ${node.address}:\n    fingerprint: ${node.fingerprint}\n    name: node1\n`;
  host.put("/home/ann/.corium/config.yaml", pinned);
  return { host, node };
}

const erasingOperation = operation({
  steps: [{ id: "reset:files", title: "remove overlays, units, timers, keys and the document", state: "running" }],
});
const resetRequests = ({ requests }: ScriptedNode): readonly string[] =>
  requests.filter(({ path }) => path === "/v1/lifecycle/reset").map(({ body }) => body);

describe("cctl reset", () => {
  test("names cluster apply --remove with the file's name of a managed machine, except for a clone", async () => {
    const { host, node: peer } = await enrollNode([]);
    const planOf = async (...flags: string[]) => (await runCctl(host, ["reset", "node1", "--dry-run", ...flags])).out;
    const putRecord = (more: object) =>
      host.put(
        "/home/ann/.corium/clusters/shop.json",
        JSON.stringify({ machines: { w1: { fingerprint: peer.fingerprint, ...more } } }),
      );
    putRecord({ isDocumentSent: false });
    expect(await planOf()).not.toContain("--remove");
    putRecord({ wasInService: true });
    expect(await planOf()).toEndWith("  cctl cluster apply -f FILE --remove w1\n");
    expect(await planOf("--clone")).not.toContain("--remove");
  });

  test("shows what is lost, requires the host name to be typed, and follows until the node erases itself", async () => {
    const { host, node: peer } = await enrollNode([erasingOperation]);
    const result = await runCctl(host, ["reset", "node1", "--wipe-disks", "--destroy-cluster"], {
      answers: ["shop-1"],
    });
    expect(result.out).toBe(`reset of node1 (${peer.address})
  erased:
    - k0s with its data
  kept:
    - array data on serial A
  left unchanged:
    - files below /srv
  skipped:
    - leaving etcd: a worker is not an etcd member
reset: the node reboots unclaimed, with a new fingerprint; its console shows the claim code to claim it
`);
    expect(result.status).toBe(0);
    expect(resetRequests(peer).map((body) => JSON.parse(body) as unknown)).toEqual([
      { wipeDisks: true, destroyCluster: true, confirm: "shop-1" },
    ]);
  });

  test("resets nothing after a wrong name, without a terminal, with only --yes, or in a dry run", async () => {
    const { host, node: peer } = await enrollNode([erasingOperation]);
    expect((await runCctl(host, ["reset", "node1"], { answers: ["node1"] })).status).toBe(1);
    expect((await runCctl(host, ["reset", "node1"], { answers: ["y"] })).status).toBe(1);
    const withoutTerminal = await runCctl(host, ["reset", "node1"]);
    expect([withoutTerminal.status, withoutTerminal.err]).toEqual([1, expect.stringContaining("--confirm HOSTNAME")]);
    const yes = await runCctl(host, ["reset", "node1", "--yes"]);
    expect([yes.status, yes.err]).toEqual([2, expect.stringContaining("--confirm HOSTNAME")]);
    const wrong = await runCctl(host, ["reset", "node1", "--yes", "--confirm", "shop-2"]);
    expect([wrong.status, wrong.err]).toEqual([1, expect.stringContaining("shop-1")]);
    const dry = await runCctl(host, ["reset", "node1", "--dry-run"]);
    expect([dry.status, dry.out]).toEqual([0, expect.stringContaining("k0s with its data")]);
    expect(resetRequests(peer)).toEqual([]);
  });

  test("does not prompt with --confirm", async () => {
    const { host, node: peer } = await enrollNode([erasingOperation]);
    expect((await runCctl(host, ["reset", "node1", "--yes", "--confirm", "shop-1"])).status).toBe(0);
    expect(resetRequests(peer)).toHaveLength(1);
  });

  test("reports why a reset failed", async () => {
    const { host } = await enrollNode([operation({ phase: "failed", failureReason: "/srv/data can't be unmounted" })]);
    const result = await runCctl(host, ["reset", "node1", "--confirm", "shop-1"]);
    expect([result.status, result.err]).toEqual([1, expect.stringContaining("/srv/data can't be unmounted")]);
    expect(result.out).not.toContain("the node reboots");
  });
});

describe("cctl reset --keep-claim", () => {
  const argv = ["reset", "node1", "--keep-claim", "--confirm", "shop-1"];

  test("succeeds if the node is back without the operation's record", async () => {
    const { host, node: peer } = await enrollNode([], (path) =>
      path.startsWith("/v1/operations/")
        ? { status: 404, body: { error: "operation op1 not found", reason: "unknown-operation" } }
        : { body: { ...plan, keepsClaim: true, operation: "op1" } },
    );
    const result = await runCctl(host, argv);
    expect([result.status, result.out]).toEqual([0, expect.stringContaining("still claimed")]);
    expect(resetRequests(peer).map((body) => JSON.parse(body) as unknown)).toEqual([
      { keepClaim: true, confirm: "shop-1" },
    ]);
  });

  test("resets nothing if the claim would be lost, and its hint leads to the ordinary reset", async () => {
    const { host, node: peer } = await enrollNode([erasingOperation]);
    const refused = await runCctl(host, argv);
    expect([refused.status, refused.err, resetRequests(peer)]).toEqual([
      1,
      expect.stringContaining("without --keep-claim"),
      [],
    ]);
    expect(
      (
        await runCctl(
          host,
          argv.filter((word) => word !== "--keep-claim"),
        )
      ).status,
    ).toBe(0);
  });
});
