import { createSocket } from "node:dgram";
import { expect, test } from "bun:test";
import { LAN_MULTICAST_GROUP } from "../../../sandbox/qemu/argv.ts";
import { rewriteUdpFrame, openSiteRouter, parseIpv4Frame } from "./router.ts";
import { findFreePort } from "../../../sandbox/qemu/vm.ts";

const NEAR = { address: "192.168.77.11", mac: "52:54:00:20:00:11" };
const FAR = { address: "10.88.0.14", mac: "52:54:00:20:00:14" };
const CARRIER = "203.0.113.7";

const macBytes = (mac: string): Buffer => Buffer.from(mac.replaceAll(":", ""), "hex");
const ip = (address: string): number[] => address.split(".").map(Number);

function buildUdpFrame(
  from: string,
  to: string,
  ports: readonly [number, number],
  toMac: string,
  fromMac: string,
): Buffer {
  const frame = Buffer.alloc(14 + 28 + 32);
  macBytes(toMac).copy(frame, 0);
  macBytes(fromMac).copy(frame, 6);
  frame.writeUInt16BE(0x0800, 12);
  frame.set([0x45, 0, 0, 60, 0, 0, 0x40, 0, 64, 17, 0, 0, ...ip(from), ...ip(to)], 14);
  frame.writeUInt16BE(ports[0], 34);
  frame.writeUInt16BE(ports[1], 36);
  frame.writeUInt16BE(40, 38);
  return frame;
}

/** Sums the header as a receiving host does. A valid header sums to 0xffff. */
function sumHeader(header: Buffer): number {
  let sum = 0;
  for (let at = 0; at < header.length; at += 2) sum += header.readUInt16BE(at);
  while (sum > 0xffff) sum = (sum & 0xffff) + (sum >>> 16);
  return sum;
}

test("a forwarded packet has the new source, a decremented TTL and a valid checksum", () => {
  const next = rewriteUdpFrame(buildUdpFrame(FAR.address, NEAR.address, [51820, 51820], "52:54:00:ff:fe:02", FAR.mac), {
    source: { address: CARRIER, port: 40_001 },
    macs: { from: "52:54:00:ff:fe:01", to: NEAR.mac },
  });
  expect(parseIpv4Frame(next)).toMatchObject({ source: CARRIER, target: NEAR.address, protocol: 17 });
  expect([next[22], next.readUInt16BE(34), sumHeader(next.subarray(14, 34))]).toEqual([63, 40_001, 0xffff]);
});

/** Opens a fake host on a LAN, which announces itself once with a gratuitous ARP. */
async function openHost(lanPort: number, { address, mac }: typeof NEAR) {
  const frames: Buffer[] = [];
  const socket = createSocket({ type: "udp4", reuseAddr: true });
  socket.on("message", (frame) => {
    if (frame.subarray(0, 6).equals(macBytes(mac))) frames.push(frame);
  });
  await new Promise<void>((resolve) => {
    socket.bind(lanPort, LAN_MULTICAST_GROUP, () => {
      socket.addMembership(LAN_MULTICAST_GROUP, "127.0.0.1");
      socket.setMulticastInterface("127.0.0.1");
      resolve();
    });
  });
  const send = (frame: Buffer): void => socket.send(frame, lanPort, LAN_MULTICAST_GROUP);
  const announce = Buffer.alloc(60, 0);
  announce.fill(0xff, 0, 6);
  macBytes(mac).copy(announce, 6);
  announce.set([8, 6, 0, 1, 8, 0, 6, 4, 0, 1], 12);
  macBytes(mac).copy(announce, 22);
  announce.set(ip(address), 28);
  announce.set(ip(address), 38);
  send(announce);
  const next = async (): Promise<Buffer> => {
    while (frames.length === 0) await Bun.sleep(5);
    return frames.shift() ?? Buffer.alloc(0);
  };
  return { send, next, frames, close: () => socket.close() };
}

test("passes only WireGuard, admits only replies to the far site, and forgets its NAT mappings when it moves", async () => {
  const [nearPort, farPort] = [await findFreePort(), await findFreePort()];
  const router = await openSiteRouter(
    { lanPort: nearPort, gateway: "192.168.77.1" },
    { lanPort: farPort, gateway: "10.88.0.1" },
    CARRIER,
  );
  const [near, far] = [await openHost(nearPort, NEAR), await openHost(farPort, FAR)];
  const gateways = { near: "52:54:00:ff:fe:01", far: "52:54:00:ff:fe:02" };

  near.send(buildUdpFrame(NEAR.address, CARRIER, [51820, 40_001], gateways.near, NEAR.mac));
  // The router reads its two LANs in any order, so each packet must arrive before the other site sends.
  while (router.refused.length === 0) await Bun.sleep(5);
  far.send(buildUdpFrame(FAR.address, NEAR.address, [51820, 6443], gateways.far, FAR.mac));
  far.send(buildUdpFrame(FAR.address, NEAR.address, [51820, 51820], gateways.far, FAR.mac));
  const received = await near.next();
  expect(parseIpv4Frame(received)).toMatchObject({ source: CARRIER, target: NEAR.address });
  expect(router.refused.map(({ source, target }) => [source, target])).toEqual([
    [NEAR.address, CARRIER],
    [FAR.address, NEAR.address],
  ]);
  near.send(buildUdpFrame(NEAR.address, CARRIER, [51820, received.readUInt16BE(34)], gateways.near, NEAR.mac));
  expect(parseIpv4Frame(await far.next())).toMatchObject({ source: NEAR.address, target: FAR.address });

  // After the hub has moved, a peer that contacted its old address hears from it only after contacting the new one.
  const moved = { ...NEAR, address: "192.168.77.21" };
  near.send(buildUdpFrame(moved.address, CARRIER, [51820, received.readUInt16BE(34)], gateways.near, NEAR.mac));
  while (router.refused.at(-1)?.source !== moved.address) await Bun.sleep(5);
  expect(far.frames).toEqual([]);
  far.send(buildUdpFrame(FAR.address, moved.address, [51820, 51820], gateways.far, FAR.mac));
  while (router.passed.at(-1)?.target !== moved.address) await Bun.sleep(5);
  near.send(buildUdpFrame(moved.address, CARRIER, [51820, received.readUInt16BE(34)], gateways.near, NEAR.mac));
  expect(parseIpv4Frame(await far.next())).toMatchObject({ source: moved.address, target: FAR.address });

  router.moveFarSite("203.0.113.8");
  near.send(buildUdpFrame(NEAR.address, CARRIER, [51820, received.readUInt16BE(34)], gateways.near, NEAR.mac));
  far.send(buildUdpFrame(FAR.address, NEAR.address, [51820, 51820], gateways.far, FAR.mac));
  expect(parseIpv4Frame(await near.next())).toMatchObject({ source: "203.0.113.8" });
  expect(far.frames).toEqual([]);

  router.clear();
  router.limit(50);
  far.send(buildUdpFrame(FAR.address, NEAR.address, [51820, 51820], gateways.far, FAR.mac));
  while (router.passed.length === 0) await Bun.sleep(5);
  await Bun.sleep(50);
  expect(near.frames).toEqual([]);
  for (const each of [near, far, router]) each.close();
});
