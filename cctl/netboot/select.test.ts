import { expect, test } from "bun:test";
import { ok } from "../../lib/core/result.ts";
import { selectNetbootInterface } from "./select.ts";

const netmask = "255.255.255.0";
const withAddress = (address: string, mac = "52:54:00:00:00:01") => [{ family: "IPv4", address, netmask, mac }];
const CONNECTED = {
  lo: withAddress("127.0.0.1", "00:00:00:00:00:00"),
  wg0: withAddress("10.9.0.1", "00:00:00:00:00:00"),
  eth0: [...withAddress("192.0.2.2"), ...withAddress("192.0.2.3")],
  "eth0:1": withAddress("192.0.2.4"),
  "eth*": withAddress("198.51.100.1"),
};
const select = (name: string) => selectNetbootInterface(name, CONNECTED, ["lo", "wg0", "eth0", "eth1", "eth*"]);

test("selects the first address of the interface", () => {
  expect(select("eth0")).toEqual(ok({ name: "eth0", address: "192.0.2.2", netmask }));
});

test.each([
  ["lo", "is not an Ethernet interface"],
  ["wg0", "is not an Ethernet interface"],
  ["eth0:1", "is only the label of an address"],
  ["eth*", "dnsmasq would misread"],
  ["eth1", "is not connected"],
  ["eth7", "does not exist"],
])("refuses %s, and suggests only interfaces that work", (name, reason) => {
  const hint = expect.stringMatching(/--interface: eth0 \(192.0.2.2\)$/);
  expect(select(name)).toMatchObject({ error: { message: expect.stringContaining(reason), hint } });
});
