import { expect, test } from "bun:test";
import { BMC_LINK_GROUP, parseIpLinks } from "../machine/facts.ts";
import { parseDocument } from "../../config/load.ts";
import { unwrap } from "../../test/support/unwrap.ts";
import { listUnmetLinkConditions, parseDesiredLinkState } from "./parse.ts";
import { describeMissingSiteAddress, findLinkByHints } from "./site.ts";

const port = (ifname: string, hasCarrier: boolean, local?: string, more = {}) => ({
  ifname,
  flags: hasCarrier ? ["UP", "LOWER_UP"] : ["UP"],
  addr_info: local ? [{ family: local.includes(":") ? "inet6" : "inet", local, prefixlen: 24, dynamic: true }] : [],
  ...more,
});
const describe = (text: string, ...ports: object[]) =>
  describeMissingSiteAddress(parseDocument(text, { nowMs: 0 }).document!, {
    links: unwrap(parseIpLinks(JSON.stringify(ports))),
    routes: [],
  });
const SINGLE = "role: single\n";

test("names the carrier or the lease that each port waits for", () => {
  expect(describe(SINGLE, port("eno1", false), port("eno2", true), port("eno3", false))).toBe(
    "waiting for a DHCP lease on eno2 or a carrier on eno1 or eno3",
  );
  expect(describe(SINGLE)).toBe("waiting for a network interface");
  expect(describe(SINGLE, port("eno1", false), port("eno2", true, "192.0.2.5"))).toBeUndefined();
});

test.each([
  ["a BMC's link-local lease", port("usb0", true, "169.254.1.2")],
  ["a known BMC's other lease", port("usb0", true, "16.1.15.2", { group: String(BMC_LINK_GROUP) })],
  ["a tunnel", port("wg0", true, "10.9.0.2", { linkinfo: { info_kind: "wireguard" } })],
])("%s is not the site's network", (_, other) => {
  expect(describe(SINGLE, port("eno1", false), other)).toBe("waiting for a carrier on eno1");
});

test("an IPv6 address that arrives before the lease is not enough for an IPv4 cluster", () => {
  expect(describe(SINGLE, port("eno1", true, "2001:db8::5"))).toBe(
    "waiting for a DHCP lease on eno1; the node needs an IPv4 address, and has only IPv6",
  );
});

test("the image's network file puts a BMC's interface into the group that Corium reads", async () => {
  const file = new URL("../../iso/rootfs/usr/lib/systemd/network/79-corium-bmc.network", import.meta.url);
  expect(await Bun.file(file).text()).toContain(`\nGroup=${BMC_LINK_GROUP}\n`);
});

test("a BMC's lease is enough for a link that the document lists with dhcp4", () => {
  const links = unwrap(parseIpLinks(JSON.stringify([port("usb0", true, "169.254.1.2")])));
  const wanted = parseDesiredLinkState("Name=usb0\nRequiredForOnline=yes\nDHCP=ipv4\n");
  expect(listUnmetLinkConditions([wanted], { links, routes: [] })).toEqual([]);
});

test.each([
  ["52:54:00:00:00:02", "eno2"],
  ["2001:db8:0::5", "eno1"],
  ["eno2", "eno2"],
  ["no:such", undefined],
  ["192.0.2.999", undefined],
])("the hint %s names %p among links with IPv4 and IPv6 addresses", (hint, name) => {
  const ports = [port("eno1", true, "2001:db8::5"), port("eno2", true, "192.0.2.5", { address: "52:54:00:00:00:02" })];
  expect(findLinkByHints(unwrap(parseIpLinks(JSON.stringify(ports))), [hint])?.name).toBe(name);
});
