/** An operator frees the etcd of three controllers. */
import { afterEach, beforeEach, expect, setDefaultTimeout, test } from "bun:test";
import { checkOtherControllersAlive } from "../../k0s/cluster/spare.ts";
import {
  type FakeEtcd,
  type FakeEtcdMember,
  createFakeEtcd,
  fillFakeEtcd,
  joinFakeEtcd,
} from "../support/fake-etcd.ts";
import { type FakeHost, fakeHost } from "../support/fake-host.ts";
import { controlPlaneOf } from "../support/fake-k0s/control-plane.ts";
import { runCctl } from "../support/run-cctl.ts";
import { type StoryNode, startStoryNode } from "./story-node.ts";

setDefaultTimeout(180_000);

type Controller = StoryNode & { readonly member: FakeEtcdMember };
const DEFRAG = "cluster defrag n1 n2 n3 --yes";
let operator: FakeHost;
let etcd: FakeEtcd;
let n1: Controller;
let n2: Controller;
let n3: Controller;

const cctl = (line: string) => runCctl(operator, line.split(" "));

async function startController(name: string): Promise<Controller> {
  const node = await startStoryNode();
  await cctl(`enroll ${node.address} --code ${node.code()} --fingerprint ${node.fingerprint} --name ${name}`);
  node.bootstrap(`role: controller\nnode: { name: ${name} }\ncluster: { endpoint: k8s.example.net }\n`);
  return { ...node, member: await joinFakeEtcd(etcd, node.machine) };
}

async function expectFailure(line: string, message: string): Promise<void> {
  const { status, out, err } = await cctl(line);
  expect(err).toContain(message);
  expect([status === 0, out.includes("finished")]).toEqual([false, false]);
}

beforeEach(async () => {
  [operator, etcd] = [fakeHost({ nowMs: Date.now() }), createFakeEtcd()];
  await cctl("pki init");
  [n1, n2, n3] = [await startController("n1"), await startController("n2"), await startController("n3")];
});
afterEach(() => Promise.all([n1, n2, n3].map((node) => node.close())));

test("defragments the members in turn with the leader last, then clears the alarm and writes", async () => {
  fillFakeEtcd(etcd);
  expect(await cctl(DEFRAG)).toMatchObject({ status: 0, out: expect.stringContaining("finished") });
  expect(etcd.changes).toEqual([
    ...["n2", "n3", "n1"].flatMap((name) => [`${name} compaction`, `${name} defragment`]),
    "n1 alarm",
    "n1 write",
  ]);
  for (const name of ["n1", "n2", "n3"]) expect((await cctl(`operations ${name}`)).out).toMatch(/defrag +succeeded/);
});

test("changes nothing in a dry run, without confirmation, without all controllers, or when etcd is corrupt", async () => {
  expect(JSON.parse((await cctl(`${DEFRAG} --dry-run -o json`)).out)).toMatchObject({
    members: [{ name: "n2", before: { quotaBytes: 100 * 1024 ** 2 } }, { name: "n3" }, { name: "n1" }],
  });
  await expectFailure("cluster defrag n1 n2 n3", "--yes");
  await expectFailure("cluster defrag --yes", "requires the controllers");
  await expectFailure("cluster defrag n1 --yes", "`cctl cluster defrag n1 n2 n3`");
  etcd.alarms = [{ memberId: "2", name: "CORRUPT" }];
  await expectFailure(DEFRAG, "alarm CORRUPT");
  etcd.alarms = [];
  await n3.machine.files.remove("/var/lib/k0s/pki/etcd/peer.key");
  await expectFailure(DEFRAG, "must be defragmented, including n3");
  expect(etcd.changes).toEqual([]);
});

test("goes on without a lost controller only under the alarm, and only with a quorum", async () => {
  n3.member.isUp = false;
  await expectFailure(DEFRAG, "no response from n3");
  fillFakeEtcd(etcd);
  n2.member.isUp = false;
  await expectFailure(DEFRAG, "no response from n2, n3");
  expect(etcd.changes).toEqual([]);
  n2.member.isUp = true;
  expect([(await cctl(DEFRAG)).status, etcd.alarms]).toEqual([0, []]);
});

test("stops when a member fails after the plan was made", async () => {
  Object.defineProperty(n2.member, "isUp", { get: () => !etcd.changes.includes("n3 compaction") });
  await expectFailure(DEFRAG, "no response from n2");
  expect(etcd.changes).not.toContain("n1 compaction");
});

test("fails with the ways on while the live data exceeds any member's quota, and warns when it is close", async () => {
  fillFakeEtcd(etcd);
  etcd.liveMiB = 100;
  await expectFailure(DEFRAG, "delete objects with `kubectl delete` and run `cctl cluster defrag n1 n2 n3` again");
  expect(etcd.alarms).toHaveLength(1);
  n1.member.quotaMiB = 200;
  await expectFailure(DEFRAG, "the datastore on n2 is still full");
  etcd.liveMiB = 90;
  expect(await cctl(DEFRAG)).toMatchObject({ status: 0, err: expect.stringContaining("still close to its quota") });
});

test("a controller may restart without heartbeats only if etcd is full and the other members respond", async () => {
  n1.k0s.controlPlane = controlPlaneOf(new Map(etcd.members.map(({ name, url }) => [name, url])));
  n1.k0s.on("kubectl get leases", '{"items":[]}');
  const silent = { error: { code: "members-silent" } };
  expect(await checkOtherControllersAlive(n1.machine, "n1")).toMatchObject(silent);
  fillFakeEtcd(etcd);
  expect(await checkOtherControllersAlive(n1.machine, "n1")).toMatchObject({ ok: true });
  n3.member.isUp = false;
  expect(await checkOtherControllersAlive(n1.machine, "n1")).toMatchObject(silent);
});
