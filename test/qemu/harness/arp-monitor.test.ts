import { expect, test } from "bun:test";
import { buildArpProbeRequest, openArpMonitor, parseArpClaim } from "./arp-monitor.ts";
import { findFreePort } from "../../../sandbox/qemu/vm.ts";

const GRATUITOUS = buildArpProbeRequest("192.168.77.100", "192.168.77.100");

test("an ARP reply and a gratuitous ARP claim an address, and a request does not", () => {
  const request = buildArpProbeRequest("192.168.77.100", "192.168.77.250");
  expect(parseArpClaim(request)).toBeUndefined();
  const reply = Buffer.from(request);
  reply.writeUInt16BE(2, 20);
  expect(parseArpClaim(reply)).toEqual({ mac: "52:54:00:ff:ff:fe", address: "192.168.77.250", isAnswer: true });
  expect(parseArpClaim(GRATUITOUS)).toMatchObject({ isAnswer: false });
});

test("a truncated frame and one that is not ARP claim nothing", () => {
  expect(parseArpClaim(GRATUITOUS.subarray(0, 41))).toBeUndefined();
  const ipv6 = Buffer.from(GRATUITOUS);
  ipv6.writeUInt16BE(0x86dd, 12);
  expect(parseArpClaim(ipv6)).toBeUndefined();
});

test("two monitors on one LAN see each other's frames", async () => {
  const port = await findFreePort();
  const [listener, sender] = [await openArpMonitor(port), await openArpMonitor(port)];
  const stop = sender.ask("192.168.77.100", "192.168.77.100", 20);
  while (listener.claims.length === 0) await Bun.sleep(10);
  stop();
  expect(listener.claims[0]).toMatchObject({ mac: "52:54:00:ff:ff:fe", address: "192.168.77.100" });
  listener.close();
  sender.close();
});
