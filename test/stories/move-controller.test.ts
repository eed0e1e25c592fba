/** One of three controllers comes back at another address, and every command that notices names a way that works. */
import { afterEach, beforeEach, expect, setDefaultTimeout, test } from "bun:test";
import { peerControllersFilePath } from "../../k0s/cluster/known-controllers.ts";
import { fakeHost, type FakeHost } from "../support/fake-host.ts";
import { controlPlaneOf } from "../support/fake-k0s/control-plane.ts";
import { type AddressChangeFixture, prepareAddressChange } from "../support/moving-node.ts";
import { runCctl } from "../support/run-cctl.ts";
import { type StoryNode, startStoryNode } from "./story-node.ts";

setDefaultTimeout(180_000);

const [OLD, SECOND, THIRD, NEW] = ["127.0.0.21", "127.0.0.22", "127.0.0.23", "127.0.0.31"];
const CA_PATH = "/var/lib/k0s/pki/ca.crt";
const urlOf = (address: string): string => `https://${address}:2380`;
let moved: StoryNode;
let other: StoryNode;
let moving: AddressChangeFixture;
let operator: FakeHost;
let urls: Map<string, string>;

const cctl = (line: string) => runCctl(operator, line.split(" "));

beforeEach(async () => {
  operator = fakeHost({ nowMs: Date.now() });
  [moved, other] = [await startStoryNode({ addresses: async () => [NEW] }, NEW), await startStoryNode({}, SECOND)];
  urls = new Map([OLD, SECOND, THIRD].map((address, at) => [`n${at + 1}`, urlOf(address)]));
  await cctl("pki init");
  for (const [name, node] of Object.entries({ n1: moved, n2: other })) {
    await cctl(`enroll ${node.address} --code ${node.code()} --fingerprint ${node.fingerprint} --name ${name}`);
    node.bootstrap(`role: controller+worker\nnode: { name: ${name} }\ncluster: { endpoint: k8s.example.net }\n`);
    node.k0s.controlPlane = controlPlaneOf(urls);
    node.machine.put(CA_PATH, "this cluster's CA");
  }
  prepareAddressChange(other.machine, other.k0s, other.state, SECOND).etcd.silent = [OLD];
  moving = prepareAddressChange(moved.machine, moved.k0s, moved.state, OLD);
  moving.network.lease = `${NEW}/8`;
  moving.etcd.needsSnapshot = true;
  moved.machine.put("/proc/net/fib_trie", `Local:\n  |-- ${NEW}\n     /32 host LOCAL\n`);
  moved.machine.put(peerControllersFilePath(moved.services.paths), [OLD, SECOND, THIRD].join("\n"));
  await moved.machine.systemd.stop(moving.unit);
});

afterEach(() => Promise.all([moved.close(), other.close()]));

test.each(["status n1", "reset n1 --dry-run"])("the command that `cctl %s` suggests moves the node", async (line) => {
  const { out, err } = await cctl(line);
  const [, suggested = ""] = /`cctl (cluster move [^`]+)`/.exec(`${out}${err}`.replaceAll(/\s+/g, " ")) ?? [];
  expect(err).not.toContain("--destroy-cluster");
  expect(await cctl(`${suggested} --yes`)).toMatchObject({
    status: 0,
    out: expect.stringContaining(`moved to ${NEW}`),
  });
  expect([...urls.values()]).toEqual([NEW, SECOND, THIRD].map(urlOf));
  expect(other.state.events.last().map(({ message }) => message)).toContain(
    `updated the etcd peer address of n1 to ${NEW} (was ${OLD})`,
  );
  expect((await cctl("status n1")).out).not.toContain(OLD);
  expect((await cctl("reset n1 --dry-run")).status).toBe(0);
});

test("a controller that still runs also has its member updated by another one", async () => {
  operator.put("n1.yaml", "role: controller+worker\nnode: { name: n1 }\ncluster: { endpoint: k8s.example.net }\n");
  moved.machine.put("/etc/systemd/network/10-old.network", `Name=eno2\nAddress=${OLD}/8\n`);
  moving.network.boot();
  await moved.machine.systemd.start(moving.unit);
  const { status, out } = await cctl(`cluster move n1 --file n1.yaml --address ${NEW} --yes`);
  expect([status, out.includes("reboot"), urls.get("n1")]).toEqual([0, true, urlOf(NEW)]);
  expect(other.state.events.last().map(({ kind }) => kind)).toContain("moved");
});

test("a move that fails without another controller names the command that adds one", async () => {
  await cctl("forget n2 --yes");
  moved.k0s.poison = NEW;
  const { status, err } = await cctl("cluster move n1 --yes");
  expect([status, urls.get("n1")]).toEqual([1, urlOf(OLD)]);
  expect(err).toContain(`cctl trust ${SECOND}`);
});

test("another site's controller at a member's address is not told to update its etcd", async () => {
  other.machine.put(CA_PATH, "another site's CA");
  moved.k0s.poison = NEW;
  expect((await cctl("cluster move n1 --yes")).err).toContain("no other controller of this cluster");
  expect(other.state.events.last().map(({ kind }) => kind)).not.toContain("moved");
});
