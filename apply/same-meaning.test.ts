import { afterEach, expect, test } from "bun:test";
import { createApplyTestNode, cleanUpApplyTestNodes } from "../test/support/apply-test-node.ts";
import { OTHER_WIREGUARD_KEY, SAMPLE_WIREGUARD_KEY } from "../test/support/rule-cases.ts";
import { handleApplyRequest } from "./service/serve.ts";

afterEach(cleanUpApplyTestNodes);

const NODE = "role: single\nnode: {name: n1}\n";
const RUNS = "v1.36.4+k0s.1";

function apply(running: string, proposed: string) {
  const { dependencies } = createApplyTestNode(NODE + running);
  const baseline = dependencies.state.baseline.get();
  if (baseline === undefined) throw new Error("no baseline");
  dependencies.state.baseline.set({ ...baseline, k0sVersion: RUNS });
  return handleApplyRequest(dependencies, {
    text: NODE + proposed,
    requester: { kind: "local" },
    acknowledgesPatch: false,
    isDryRun: true,
  });
}

const version = (name: string): string => `kubernetes: {version: ${name}}\n`;
const system = (disk: string, mirror: string): string =>
  `install: {disk: {serial: ${disk}}, mirror: {serial: ${mirror}}}\n`;

const overlay = (...peers: string[]): string =>
  `wireguard: [{name: wg0, address: 10.9.0.1/24, generateKey: true, peers: [${peers.join(", ")}]}]\n`;
const peer = (ranges: string): string => `{publicKey: "${SAMPLE_WIREGUARD_KEY}", allowedIPs: [${ranges}]}`;
const OTHER_PEER = `{publicKey: "${OTHER_WIREGUARD_KEY}", allowedIPs: [10.9.0.3/32], presharedKey: "${SAMPLE_WIREGUARD_KEY}"}`;
const OVERLAY = overlay(peer("10.9.0.2/32, 10.8.0.0/24"), OTHER_PEER);
const REORDERED_OVERLAY = overlay(OTHER_PEER, peer("10.8.0.0/24, 10.9.0.2/32"));

test.each([
  ["allowedIPs in another order", OVERLAY, overlay(peer("10.8.0.0/24, 10.9.0.2/32"), OTHER_PEER)],
  ["a list of peers in another order", OVERLAY, REORDERED_OVERLAY],
  ["the version that runs, written out", "", version(RUNS)],
  ["the version that runs, left out", version(RUNS), ""],
  ["the system's mirror in the other order", system("A", "B"), system("B", "A")],
])("%s is not a change", async (_, running, proposed) => {
  expect(await apply(running, proposed)).toMatchObject({ answer: { status: "unchanged" } });
});

test.each([
  ["another version", "", version("v1.35.8+k0s.1")],
  ["another system disk", system("A", "B"), system("B", "C")],
])("%s is refused", async (_, running, proposed) => {
  expect(await apply(running, proposed)).toMatchObject({ kind: "refused", status: 409 });
});

test("a safe change needs no confirmation when the peers are reordered with it", async () => {
  const outcome = await apply(OVERLAY, `${REORDERED_OVERLAY}time: {wait: true}\n`);
  expect(outcome).toMatchObject({ answer: { status: "planned", fields: [{ path: "time.wait" }] } });
  expect(JSON.stringify(outcome)).not.toMatch(/confirm|is changed/);
});

test("DNS servers in another order are a change", async () => {
  expect(await apply("dns: {servers: [192.0.2.1, 192.0.2.2]}", "dns: {servers: [192.0.2.2, 192.0.2.1]}")).toMatchObject(
    {
      answer: { fields: [{ path: "dns.servers" }] },
    },
  );
});
