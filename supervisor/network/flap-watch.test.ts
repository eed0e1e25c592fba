import { expect, test } from "bun:test";
import { createNodeOnLan, LAN_MACS } from "../../test/support/fake-lan.ts";

const FLAPPING = ["eno1 has lost its carrier at least 5 times in 10 minutes"];

async function createNode(text?: string) {
  const node = createNodeOnLan(text);
  node.lan.links["eno2"] = { mac: LAN_MACS.eno2, addresses: [] };
  const { linkFlaps } = node.startDaemon();
  const pollAfter = (losses: number, seconds = 0, port = "eno1") => {
    node.host.put(`/sys/class/net/${port}/carrier_down_count`, `${losses}\n`);
    return node.pollFor(linkFlaps, seconds);
  };
  expect([await pollAfter(20), await pollAfter(20, 0, "eno2")]).toEqual([[], []]);
  return { ...node, pollAfter };
}

test("reports a port that flaps, also while it has no lease, until it has been stable for ten minutes", async () => {
  const { lan, host, pollAfter, listEvents } = await createNode();
  expect(await pollAfter(24, 60)).toEqual([]);
  lan.links.eno1.addresses = [];
  host.put("/proc/net/route", "changed\n");
  expect(await pollAfter(32, 500)).toEqual(FLAPPING);
  expect(await pollAfter(32, 120)).toEqual([]);
  expect(listEvents()).toEqual([expect.stringContaining("replace the cable"), "eno1 has stopped flapping"]);
});

test("ignores losses that are spread over a long time", async () => {
  const { pollAfter } = await createNode();
  for (const losses of [23, 26, 29]) expect(await pollAfter(losses, 610)).toEqual([]);
});

test.each([
  ["ignores an unused port", "", 0],
  ["reports a member of a bond", "links: [{name: bond0, bond: {members: [eno2], mode: active-backup}}]", 1],
])("%s", async (_, links, count) => {
  const { pollAfter } = await createNode(`role: single\n${links}\n`);
  expect(await pollAfter(40, 0, "eno2")).toHaveLength(count);
});
