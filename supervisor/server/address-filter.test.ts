/**
 * Tests `api.listen` and `api.allowFrom` on a real listener. All of 127.0.0.0/8 is local, so it can simulate a network.
 */
import { afterAll, expect, test } from "bun:test";
import { Socket } from "node:net";
import { connect } from "node:tls";
import { parseDocument } from "../../config/load.ts";
import { realRandom } from "../../lib/host/random.ts";
import { createLegacyServerCertificate } from "../../test/support/mint-server.ts";
import { API_ACCESS_FILE } from "../../render/host-files.ts";
import { RESTORE_PEER_CHECK_ROUTE } from "../restore/peer-message.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import type { ApiCallerIdentity } from "./caller.ts";
import type { RequestHandler, RequestContext } from "./http-server.ts";
import { listenOnTls } from "./listener.ts";
import { jsonResponse } from "./problem.ts";
import { refuseIfCallerLockedOut, withClientIpAllowlist } from "./address-filter.ts";
import { toFetchResponse } from "./response.ts";

const fake = fakeHost();
const echo: RequestHandler = (_, { isAddressAllowed }) =>
  toFetchResponse(jsonResponse(200, isAddressAllowed === true ? "in reach" : "excepted"));
const ports = {
  readFileNow: (path: string) => fake.text(path) ?? "",
  ownAddresses: () => ["127.0.0.1", "127.0.0.2", "127.0.0.3"],
};
const handle = withClientIpAllowlist(echo, { ...ports, wasReKeyed: false });
const server = await createLegacyServerCertificate({ hostname: "n1", nowMs: Date.now(), random: realRandom });
const listener = await listenOnTls({ ...server, port: 0, authenticate: () => ({ kind: "unclaimed" }), handle });
afterAll(() => listener.close());

async function request(from: string, at: string, path = "/v1/node"): Promise<string> {
  const plain = new Socket();
  await new Promise<void>((done) => plain.connect({ host: at, port: listener.port, localAddress: from }, done));
  const socket = connect({ socket: plain, rejectUnauthorized: false });
  socket.write(`GET ${path} HTTP/1.1\r\nhost: n1\r\nconnection: close\r\n\r\n`);
  let text = "";
  for await (const chunk of socket) text += String(chunk);
  return text;
}

const LISTEN_AND_ALLOW = "listen 127.0.0.2\nallowFrom 127.0.1.0/24\n";
const LISTEN_ON_LOST_ADDRESS = "listen 192.0.2.9\nallowFrom 127.0.1.0/24\n";

test.each([
  ["", "127.0.2.5", "127.0.0.3", "in reach"],
  [LISTEN_AND_ALLOW, "127.0.1.5", "127.0.0.2", "in reach"],
  [LISTEN_AND_ALLOW, "127.0.2.5", "127.0.0.2", "api.allowFrom does not include your address 127.0.2.5"],
  [LISTEN_AND_ALLOW, "127.0.1.5", "127.0.0.3", "api.listen does not include"],
  [LISTEN_AND_ALLOW, "127.0.0.1", "127.0.0.1", "excepted"],
  [LISTEN_ON_LOST_ADDRESS, "127.0.1.5", "127.0.0.3", "excepted"],
  [LISTEN_ON_LOST_ADDRESS, "127.0.2.5", "127.0.0.3", "api.allowFrom does not include"],
])("with %j a call from %s at %s: %s", async (file, from, at, expected) => {
  fake.put(API_ACCESS_FILE, file);
  expect(await request(from, at)).toContain(expected);
});

test("admits other nodes without an allowFrom entry", async () => {
  fake.put(API_ACCESS_FILE, LISTEN_AND_ALLOW);
  expect(await request("127.0.2.5", "127.0.0.3", RESTORE_PEER_CHECK_ROUTE)).toContain("excepted");
  const requestContext = { address: "2001:db8::9", caller: { kind: "sender" } as ApiCallerIdentity } as RequestContext;
  expect((await handle(new Request("http://node/v1/backup-store"), requestContext)).status).toBe(200);
});

test("suspends the address limits after re-keying until they admit an operator", async () => {
  fake.put(API_ACCESS_FILE, "allowFrom 198.51.100.0/24\n");
  const reKeyed = withClientIpAllowlist(echo, { ...ports, wasReKeyed: true });
  const call = async (kind: ApiCallerIdentity["kind"], address: string) =>
    (await reKeyed(new Request("http://node/v1/node"), { address, caller: { kind } } as RequestContext)).text();
  expect(await call("unclaimed", "198.51.100.1")).toContain("in reach");
  expect(await call("unclaimed", "192.0.2.7")).toContain("excepted");
  expect(await call("operator", "192.0.2.7")).toContain("excepted");
  fake.put(API_ACCESS_FILE, "allowFrom 192.0.2.7/32\n");
  expect(await call("operator", "192.0.2.7")).toContain("in reach");
  expect(await call("operator", "192.0.2.8")).toContain("api.allowFrom does not include");
});

test("refuses a first document that would lock out its sender", () => {
  const { document } = parseDocument("api: {allowFrom: [192.0.2.0/24, 'fe80::/64']}", { nowMs: 0 });
  const statusFor = (address: string) => refuseIfCallerLockedOut(document, { address } as RequestContext)?.status;
  expect(["192.0.2.7", "fe80::1%eno1", "", "198.51.100.7"].map(statusFor)).toEqual([
    undefined,
    undefined,
    undefined,
    409,
  ]);
});

test("refuses a first document whose firewall does not list its sender as an operator", () => {
  const text = "firewall: {operators: [192.0.2.7, '2001:db8::/64'], members: [198.51.100.0/24]}";
  const { document } = parseDocument(text, { nowMs: 0 });
  const isRefused = (address: string) => refuseIfCallerLockedOut(document, { address } as RequestContext) !== undefined;
  const addresses = ["192.0.2.7", "2001:db8::7", "", "::1", "192.0.2.8", "198.51.100.7"];
  expect(addresses.filter(isRefused)).toEqual(["192.0.2.8", "198.51.100.7"]);
});
