import { afterEach, describe, expect, setDefaultTimeout, test } from "bun:test";
import { runCctl } from "../../test/support/run-cctl.ts";
import { enrollScripted } from "../../test/support/scripted-apply.ts";
import type { Received, Scripted, ScriptedNode } from "../../test/support/scripted-node.ts";

/** For what hangs; no measure of a loaded machine, which is many times slower. */
setDefaultTimeout(120_000);

let node: ScriptedNode | undefined;
afterEach(() => node?.close());

async function enrolled(answer: (request: Received) => Scripted) {
  const made = await enrollScripted(answer);
  node = made.node;
  return made;
}

describe("cctl time", () => {
  const answer = { body: { now: "1970-01-01T00:03:00.000Z", synchronized: false } };

  test("set was recommended, and did not exist", async () => {
    const { host, node: peer } = await enrolled(() => answer);
    const sent = () => peer.requests.filter(({ method }) => method === "POST").map(({ path, body }) => [path, body]);
    const declined = await runCctl(host, ["time", "set", "node1"], { answers: ["n"] });
    expect([declined.status, declined.err]).toEqual([
      1,
      expect.stringContaining("from 1970-01-01T00:03:00.000Z to 20"),
    ]);
    expect(sent()).toEqual([]);
    // By default the time of this machine.
    const beforeMs = host.clock.nowMs();
    expect(await runCctl(host, ["time", "set", "node1", "--yes"])).toMatchObject({ status: 0 });
    const { time } = JSON.parse(peer.requests.at(-1)?.body ?? "{}") as { readonly time: string };
    expect(Math.abs(Date.parse(time) - beforeMs)).toBeLessThanOrEqual(host.clock.nowMs() - beforeMs + 1000);
    await runCctl(host, ["time", "set", "node1", "2026-12-24T21:30:00+01:00", "--yes"]);
    expect(sent().at(-1)).toEqual(["/v1/time", '{"time":"2026-12-24T20:30:00Z"}']);
    // Nobody knows in which zone that would be.
    expect(await runCctl(host, ["time", "set", "node1", "21:30", "--yes"])).toMatchObject({ status: 2 });
  });

  test("shows both clocks", async () => {
    const { host } = await enrolled(() => answer);
    const shown = await runCctl(host, ["time", "node1"]);
    expect(shown.out).toMatch(/^node {2}1970-01-01T00:03:00Z, no time server keeps it\nhere {2}20\S+Z\n$/);
  });
});

test("a node whose clock is years ahead had a new certificate issued, which it refused as well", async () => {
  const error =
    "the client certificate ended on 2026-03-25T00:00:00.000Z, and by this node's clock it is 2031-01-01T00:00:00.000Z";
  const { host } = await enrolled(() => ({ status: 401, body: { error, reason: "certificate-expired" } }));
  const refused = await runCctl(host, ["status", "node1"]);
  expect([refused.status, refused.err]).toEqual([4, expect.stringContaining("by this node's clock it is 2031")]);
  expect(refused.err).toContain(`this machine's clock says ${new Date(host.clock.nowMs()).toISOString().slice(0, 10)}`);
  expect(refused.err).not.toContain("pki issue");
});

test("the claimer's time goes with the claim", async () => {
  const { host, node: peer } = await enrolled(() => ({ body: { enrolled: true } }));
  await runCctl(host, ["enroll", peer.address, "--code", "x", "--fingerprint", peer.fingerprint]);
  const sent = peer.requests.find(({ path }) => path === "/v1/enroll")?.headers.get("corium-time") ?? "";
  expect(sent.slice(0, 10)).toBe(new Date(host.clock.nowMs()).toISOString().slice(0, 10));
});
