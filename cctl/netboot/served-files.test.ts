import { expect, test } from "bun:test";
import { once } from "node:events";
import { type IncomingMessage, createServer, get } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import { ok } from "../../lib/core/result.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { createLeaseTracker } from "./leases.ts";
import type { NetbootInterface } from "./model.ts";
import { type NetbootSite, handleNetbootRequest } from "./serve.ts";

const mac = "52:54:00:00:00:11";

test.each([
  ["initrd", 200, "the initrd"],
  ["notes.txt", 404, "not found\n"],
  ["../notes.txt", 404, "not found\n"],
])("a listed machine that requests %s gets status %d", async (name, status, body) => {
  const { files } = fakeHost({
    files: {
      "/proc/net/arp": `IP address HW type Flags HW address Mask Device\n127.0.0.1 0x1 0x2 ${mac} * eth0\n`,
      "/pxe/initrd": "the initrd",
      "/pxe/notes.txt": "private",
      "/notes.txt": "private",
    },
  });
  const site: NetbootSite = {
    files,
    directories: new Map([["amd64", "/pxe"]]),
    network: { name: "eth0" } as NetbootInterface,
    machines: new Map([[mac, { name: "c1", mac }]]),
    leases: createLeaseTracker(),
    options: { overlayFor: async () => ok(new Uint8Array()), prefersDisk: () => false },
    reportOnce: () => undefined,
  };
  await using server = createServer((request, response) => void handleNetbootRequest(site, request, response));
  await once(server.listen(0, "127.0.0.1"), "listening");
  const { port } = server.address() as AddressInfo;
  const request = get({ host: "127.0.0.1", port, path: `/amd64/${name}`, agent: false });
  const [response] = (await once(request, "response")) as [IncomingMessage];
  expect([response.statusCode, await text(response)]).toEqual([status, body]);
});
