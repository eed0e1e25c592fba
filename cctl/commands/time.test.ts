import { afterEach, describe, expect, setDefaultTimeout, test } from "bun:test";
import { runCctl } from "../../test/support/run-cctl.ts";
import { enrollScriptedNode } from "../../test/support/scripted-apply.ts";
import type { ReceivedRequest, ScriptedResponse, ScriptedNode } from "../../test/support/scripted-node.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);

let node: ScriptedNode | undefined;
afterEach(() => node?.close());

async function enrollNode(respond: (request: ReceivedRequest) => ScriptedResponse) {
  const enrollment = await enrollScriptedNode(respond);
  node = enrollment.node;
  return enrollment;
}

describe("cctl time", () => {
  const response = { body: { now: "1970-01-01T00:03:00.000Z", synchronized: false } };

  test("set changes the node's clock after confirmation", async () => {
    const { host, node: peer } = await enrollNode(() => response);
    const sent = () => peer.requests.filter(({ method }) => method === "POST").map(({ path, body }) => [path, body]);
    const declined = await runCctl(host, ["time", "set", "node1"], { answers: ["n"] });
    expect([declined.status, declined.err]).toEqual([
      1,
      expect.stringContaining("from 1970-01-01T00:03:00.000Z to 20"),
    ]);
    expect(sent()).toEqual([]);
    // Without a TIME operand, cctl sends this machine's time.
    const beforeMs = host.clock.nowMs();
    expect(await runCctl(host, ["time", "set", "node1", "--yes"])).toMatchObject({ status: 0 });
    const { time } = JSON.parse(peer.requests.at(-1)?.body ?? "{}") as { readonly time: string };
    expect(Math.abs(Date.parse(time) - beforeMs)).toBeLessThanOrEqual(host.clock.nowMs() - beforeMs + 1000);
    await runCctl(host, ["time", "set", "node1", "2026-12-24T21:30:00+01:00", "--yes"]);
    expect(sent().at(-1)).toEqual(["/v1/time", '{"time":"2026-12-24T20:30:00Z"}']);
    // A time without a zone is ambiguous.
    expect(await runCctl(host, ["time", "set", "node1", "21:30", "--yes"])).toMatchObject({ status: 2 });
  });

  test("shows both clocks", async () => {
    const { host } = await enrollNode(() => response);
    const shown = await runCctl(host, ["time", "node1"]);
    expect(shown.out).toMatch(/^node {3}1970-01-01T00:03:00Z, not synchronized by NTP\nlocal {2}20\S+Z\n$/);
  });
});

test("blames the node's clock, not the certificate, when the node is years ahead", async () => {
  const error =
    "the client certificate expired at 2026-03-25T00:00:00.000Z; this node's clock says 2031-01-01T00:00:00.000Z";
  const { host } = await enrollNode(() => ({ status: 401, body: { error, reason: "certificate-expired" } }));
  const refused = await runCctl(host, ["status", "node1"]);
  expect([refused.status, refused.err]).toEqual([4, expect.stringContaining("this node's clock says 2031")]);
  expect(refused.err).toContain(`this machine's clock says ${new Date(host.clock.nowMs()).toISOString().slice(0, 10)}`);
  expect(refused.err).not.toContain("pki issue");
});

test("enroll sends the operator's time with the claim", async () => {
  const { host, node: peer } = await enrollNode(() => ({ body: { enrolled: true } }));
  await runCctl(host, ["enroll", peer.address, "--code", "x", "--fingerprint", peer.fingerprint]);
  const sent = peer.requests.find(({ path }) => path === "/v1/enroll")?.headers.get("corium-time") ?? "";
  expect(sent.slice(0, 10)).toBe(new Date(host.clock.nowMs()).toISOString().slice(0, 10));
});
