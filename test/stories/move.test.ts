/**
 * Tests that cctl follows a node to its new address. Two loopback ports simulate the addresses, each open only while
 * the node has that address.
 */
import { afterEach, beforeEach, expect, setDefaultTimeout, test } from "bun:test";
import { type AddressInfo, connect, createServer, type Server, type Socket } from "node:net";
import { fakeHost, type FakeHost } from "../support/fake-host.ts";
import {
  linksYamlForAddress,
  prepareAddressChange,
  type AddressChangeFixture,
  NEW_NODE_ADDRESS,
} from "../support/moving-node.ts";
import { runCctl } from "../support/run-cctl.ts";
import { until } from "../../sandbox/until.ts";
import { type StoryNode, startStoryNode } from "./story-node.ts";

setDefaultTimeout(180_000);

const LEASED = "127.0.0.1";
const HEAD = "role: single\nnode: { name: n1 }\n";
let node: StoryNode;
let moving: AddressChangeFixture;
let operator: FakeHost;
let [oldAddress, newAddress] = ["", ""];
const servers: Server[] = [];
const sockets: Socket[] = [];

const cctl = (line: string) => runCctl(operator, line.split(" "));
const pinnedAddresses = (): unknown =>
  operator.paths().flatMap((path) => operator.text(path)?.match(/127\.0\.0\.1:\d+/g) ?? []);
const recorded = (): string | undefined => node.state.baseline.get()?.addresses.nodeIp;

/**
 * Starts a relay for one of the node's addresses. When the address goes away, open connections are not closed but go
 * silent.
 */
async function startRelayFor(address: string): Promise<string> {
  const hasAddress = (): boolean => moving.network.addressesOf("eno1").some((cidr) => cidr.startsWith(`${address}/`));
  const server = createServer((near) => {
    if (!hasAddress()) return void near.destroy();
    const far = connect(Number(node.address.split(":")[1]), "127.0.0.1");
    for (const each of [near, far]) sockets.push(each.on("error", () => {}));
    near.pipe(far);
    far.on("data", (bytes) => hasAddress() && near.write(bytes)).on("end", () => hasAddress() && near.end());
  });
  servers.push(server);
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

beforeEach(async () => {
  [node, operator] = [await startStoryNode(), fakeHost({ nowMs: Date.now() })];
  await cctl("pki init");
  await cctl(`enroll ${node.address} --code ${node.code()} --fingerprint ${node.fingerprint} --name n1`);
  node.bootstrap(HEAD);
  moving = prepareAddressChange(node.machine, node.k0s, node.state, LEASED);
  moving.network.lease = `${LEASED}/8`;
  [oldAddress, newAddress] = [await startRelayFor(LEASED), await startRelayFor(NEW_NODE_ADDRESS)];
  await cctl(`trust ${oldAddress}`);
  await cctl(`forget ${node.address} --yes`);
  operator.put("n1.yaml", `${HEAD}${linksYamlForAddress(NEW_NODE_ADDRESS)}\n`);
});

afterEach(async () => {
  for (const socket of sockets.splice(0)) socket.destroy();
  for (const server of servers.splice(0)) server.close();
  await node.close();
});

test("confirms at the new address after the response is lost, and the name then resolves there", async () => {
  const result = await cctl(`cluster move n1 --file n1.yaml --to ${newAddress} --yes`);
  expect(result).toMatchObject({
    status: 0,
    out: expect.stringContaining(`moved to ${NEW_NODE_ADDRESS}; n1 is reachable at ${newAddress}`),
  });
  expect([recorded(), pinnedAddresses()]).toEqual([NEW_NODE_ADDRESS, [newAddress]]);
  expect((await cctl("cluster move n1 --file n1.yaml --yes")).out).toContain("unchanged");
});

test("the plan shows that cctl will confirm at the new address on the same port", async () => {
  const { status, out } = await cctl("cluster move n1 --file n1.yaml --dry-run");
  expect(out).toContain(`~ address (guarded) "${LEASED}" → "${NEW_NODE_ADDRESS}"`);
  expect(out).toContain(`the move is confirmed by connecting to ${oldAddress.replace(LEASED, NEW_NODE_ADDRESS)};`);
  expect([status, recorded(), node.state.operations.list().some(({ kind }) => kind === "apply")]).toEqual([
    0,
    LEASED,
    false,
  ]);
});

test("finds a node that rolled back at its old address, and reports the reason", async () => {
  node.k0s.poison = NEW_NODE_ADDRESS;
  const result = await cctl(`cluster move n1 --file n1.yaml --to ${newAddress} --yes`);
  expect(result).toMatchObject({ status: 1, err: expect.stringContaining("is in a crash loop") });
  expect([recorded(), pinnedAddresses()]).toEqual([LEASED, [oldAddress]]);
});

test("confirms nothing if only the old address responds", async () => {
  operator.put(
    "n1.yaml",
    `${HEAD}links: [{match: eno1, dhcp4: true}, {match: eno2, addresses: [${NEW_NODE_ADDRESS}/24]}]\n`,
  );
  const running = cctl(`cluster move n1 --file n1.yaml --address ${NEW_NODE_ADDRESS} --to ${newAddress} --yes`);
  await until("it waits", async () => node.state.operations.running()?.phase === "awaiting-confirmation");
  const socketCount = sockets.length;
  await until("cctl has looked again and again", async () => sockets.length > socketCount + 10);
  await cctl("cancel n1 --yes");
  expect([(await running).status, recorded(), pinnedAddresses()]).toEqual([1, LEASED, [oldAddress]]);
});

test("does not mistake another machine at the new address for the node", async () => {
  const other = await startStoryNode();
  const result = await cctl(`cluster move n1 --file n1.yaml --to ${other.address} --yes`);
  await other.close();
  expect(result.err).toContain("does not respond at its old or its new address");
  expect([recorded(), pinnedAddresses()]).toEqual([LEASED, [oldAddress]]);
});

test.each([
  ["--address 192.0.2.11/24 --yes", 2, "expected an IP address"],
  ["--to a:b --yes", 2, "--to"],
  ["--confirm-within 2h --yes", 1, "confirmWithin"],
  ["--address 192.0.2.12 --yes", 1, "do not assign the address 192.0.2.12"],
  ["--confirm-within 1m", 1, "confirmation is required and there is no terminal"],
])("%s changes nothing", async (flags, status, message) => {
  const result = await cctl(`cluster move n1 --file n1.yaml ${flags}`);
  expect(result).toMatchObject({ status, err: expect.stringContaining(message) });
  expect(moving.network.addressesOf("eno1")).toEqual([`${LEASED}/8`]);
});
