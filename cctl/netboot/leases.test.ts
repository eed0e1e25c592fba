import { expect, test } from "bun:test";
import { createLeaseTracker } from "./leases.ts";

test.each([
  ["no address while only iPXE has run", "a .150 start.ipxe, a .150 vmlinuz", []],
  ["one address if the DHCP server goes by the MAC address", "a .150 boot.ipxe, a .150 root.squashfs", [".150"]],
  ["iPXE's address first if there are two", "a .150 boot.ipxe, a .151 vmlinuz, a .151 initrd", [".150", ".151"]],
  ["the initramfs's address if iPXE ran before cctl", "a .151 root.squashfs", [".151"]],
  ["only the last boot's address", "a .150 boot.ipxe, a .151 initrd, a .160 boot.ipxe, a .160 initrd", [".160"]],
  ["no address that went to another machine", "a .150 boot.ipxe, a .151 initrd, b .151 start.ipxe", [".150"]],
])("lists %s", (_, requests, expected) => {
  const leases = createLeaseTracker();
  for (const request of requests.split(", ")) {
    const [mac = "", address = "", fileName = ""] = request.split(" ");
    leases.recordRequest(mac, address, fileName);
  }
  expect(leases.listInstallerAddresses("a")).toEqual(expected);
});
