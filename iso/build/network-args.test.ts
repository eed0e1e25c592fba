import { expect, test } from "bun:test";
import { checkImageNetworkArgs } from "./network-args.ts";

test.each(["", "ip=dhcp", "ip=:::::eno1:dhcp", "ip=192.0.2.9::192.0.2.1:255.255.255.0::eno1:off:192.0.2.53"])(
  "accepts '%s' for every kind of boot",
  (args) => expect(checkImageNetworkArgs(args)).toEqual([]),
);

test.each([
  "ip=dhcp ip=eno1:dhcp",
  "ip=dhcp6",
  "ip=192.0.2.9::192.0.2.1:24::eno1:none",
  "ip=192.0.2.9::192.0.2.1:255.255.255.0::eno1:none:9000",
  "ip=[2001:db8::2]:::64::eno1:none",
  "vlan=eno1.7:eno1",
])("warns that a network boot cannot use %s", (args) => {
  expect(checkImageNetworkArgs(args)).toEqual([expect.stringContaining("a network boot")]);
});

test("refuses an argument that systemd cannot parse", () => {
  expect(() => checkImageNetworkArgs("nosmt ip=static")).toThrow("--args: ip= cannot be used");
});
