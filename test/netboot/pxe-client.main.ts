/**
 * Broadcasts one PXE request for each MAC address in the arguments, and prints the first response as JSON. dnsmasq
 * responds in order, so a response to the last address proves that it ignored the others.
 */
import { createSocket } from "node:dgram";

const option = (code: number, value: Uint8Array): number[] => [code, value.length, ...value];

function buildDiscover(mac: string): Buffer {
  const header = Buffer.alloc(240);
  header.set([1, 1, 6]);
  // The broadcast flag lets a client without an address receive the response.
  header.writeUInt16BE(0x8000, 10);
  header.write(mac.replaceAll(":", ""), 28, "hex");
  header.set([99, 130, 83, 99], 236);
  const vendor = Buffer.from("PXEClient:Arch:00000:UNDI:002001");
  const options = [...option(53, Uint8Array.of(1)), ...option(60, vendor), ...option(93, Uint8Array.of(0, 0)), 255];
  return Buffer.concat([header, Buffer.from(options)], 400);
}

const socket = createSocket("udp4");
socket.on("message", (message) => {
  const mac = message.toString("hex", 28, 34).replace(/(..)(?=.)/g, "$1:");
  process.stdout.write(JSON.stringify({ mac, offeredAddress: message.subarray(16, 20).join(".") }));
  socket.close();
});
socket.bind(68, () => {
  socket.setBroadcast(true);
  for (const mac of process.argv.slice(2)) socket.send(buildDiscover(mac), 67, "255.255.255.255");
});
