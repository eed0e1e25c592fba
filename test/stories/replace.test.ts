/**
 * Tests replacing a dead controller or worker with another machine. The test simulates the new machine's first boot.
 */
import { afterEach, beforeEach, expect, setDefaultTimeout, test } from "bun:test";
import { gunzipSync } from "node:zlib";
import { ok } from "../../lib/core/result.ts";
import { vipControllerDocument, startVipTestCluster, type VipTestCluster } from "./vip-controllers.ts";
import { TOKEN_SECRET } from "../support/fake-k0s/access.ts";

setDefaultTimeout(60_000);

const JOIN = "join: { tokenFrom: { file: /etc/corium/secrets/join-token } }\n";
const NEW = vipControllerDocument("n4", ["n1", "n2"]) + JOIN;
const REPLACE = "cluster replace n3 n4 --via n1 --via n2 --file n4.yaml --secret vrrp=vrrp.txt --yes";

let site: VipTestCluster;
/** The removal commands that k0s received. */
let removed: string[];
let doesJoinFail: boolean;

beforeEach(async () => {
  [removed, doesJoinFail] = [[], false];
  site = await startVipTestCluster(["n1", "n2", "n3"], "n1");
  const { controlPlane, operator } = site;
  controlPlane.silent = ["n3"];
  for (const name of ["n1", "n2"]) {
    await site.claim(name);
    site.serve(name, vipControllerDocument(name, ["n1", "n2", "n3"]));
  }
  const { k0s } = site.node("n1");
  k0s.kube.nodes.set("w1", { isReady: undefined, annotations: {} }).set("w2", { isReady: true, annotations: {} });
  for (const command of ["kubectl delete", "etcd leave"])
    k0s.on(command, ({ line }) => void removed.push(line.replace(" --ignore-not-found --wait=false", "")));
  const { services, state } = await site.claim("n4");
  Object.assign(services.bootstrap, {
    state: async () => (doesJoinFail && state.operations.list().length > 0 ? "failed" : "waiting"),
    read: async () => (doesJoinFail ? { state: "failed", kind: "bootstrap", error: ["no route"] } : undefined),
    startUnlessRunning: async () => {
      const started = state.operations.begin({
        kind: "bootstrap",
        requester: { kind: "local" },
        version: "1",
        atMs: 1,
      });
      if (!started.ok) throw new Error("busy");
      const end = doesJoinFail
        ? ({ phase: "failed", failureReason: "no route" } as const)
        : ({ phase: "succeeded" } as const);
      state.operations.end(started.value.id, end, 2);
      const text = state.documents.latest()?.text ?? "";
      if (!doesJoinFail && text !== NEW) site.node("n4").bootstrap(text);
      if (doesJoinFail || text !== NEW) return ok(undefined);
      site.serve("n4", NEW);
      controlPlane.members = [...controlPlane.members, "n4"];
      return ok(undefined);
    },
  });
  operator.put("n4.yaml", NEW);
  operator.put("worker.yaml", `role: worker\nnode: { name: w1 }\ncluster: { name: shop }\n${JOIN}`);
  operator.put("multicast.yaml", vipControllerDocument("n4", []) + JOIN);
  operator.put("vrrp.txt", "old-pass");
});
afterEach(() => site.close());

const peersOf = (name: string) =>
  /unicastPeers:([^a-z]*)/.exec(site.node(name).state.baseline.get()?.document.text ?? "")?.[1]?.match(/[\d.]+/g);

test("removes the dead controller from etcd, joins the new one without printing its token, and updates all peers", async () => {
  const result = await site.cctl(REPLACE);
  expect([result.status, result.err]).toEqual([0, expect.not.stringContaining("cctl:")]);
  expect(removed).toEqual(["kubectl delete etcdmembers.etcd.k0sproject.io n3", "etcd leave --peer-address n3"]);
  const token = site.node("n4").machine.text("/etc/corium/secrets/join-token") ?? "";
  expect(gunzipSync(Buffer.from(token, "base64")).toString()).toContain(`ab12cd.${TOKEN_SECRET}`);
  expect(result.out + result.err).not.toContain(token);
  expect(["n1", "n2", "n4"].map(peersOf)).toEqual([
    ["10.0.0.2", "10.0.0.4"],
    ["10.0.0.1", "10.0.0.4"],
    ["10.0.0.1", "10.0.0.2"],
  ]);
  expect(
    site
      .node("n1")
      .state.events.last()
      .map(({ kind }) => kind),
  ).toContain("node-removed");
});

test("removes no node if the new one's first boot would refuse its document", async () => {
  const problems = [{ severity: "error", code: "disk-in-use", path: "raid[0]", message: "the disk holds data" }];
  const planFirstBoot = async () => ({ isLive: false, willInstall: false, disks: [], problems, warnings: [] });
  Object.assign(site.node("n4").services, { planFirstBoot });
  expect((await site.cctl(REPLACE)).err).toContain("the disk holds data");
  expect(removed).toEqual([]);
});

test("reports a failed join, and resumes it", async () => {
  doesJoinFail = true;
  const failed = await site.cctl(REPLACE);
  expect(failed.err).toMatch(/n3 was removed from the cluster.*no route/s);
  expect(failed.err).toMatch(/n4.*: document sent\n {2}n3: removed from the cluster\n {2}hint: run the same/);
  expect(failed.out).toMatch(/n3 +removing it from the cluster\n.*n4.* sending its document/);
  doesJoinFail = false;
  const again = await site.cctl(REPLACE);
  expect(again.out).toContain("n3 was not found in the cluster");
  expect([again.status, removed.length]).toEqual([0, 2]);
});

test("replaces a worker under the same name without restarting any controller", async () => {
  const result = await site.cctl("cluster replace w1 n4 --via n1 --file worker.yaml --yes");
  expect([result.err, removed, site.log]).toEqual(["", ["kubectl delete node w1"], []]);
});

test.each([
  [REPLACE.replace("n3", "n2"), "controller n2 is still running"],
  [REPLACE.replace("n3", "n1"), "cannot remove n1: it is the node handling this request"],
  [REPLACE.replace("n3", "w2"), "w2 is still Ready"],
  [REPLACE.replace("n3", "w1"), "w1 was a worker"],
  [REPLACE.replace("n3", "n_3!"), "expected a hostname"],
  [REPLACE.replace("n4", "n2"), "already in service"],
  [REPLACE.replace(" --via n2", ""), "pass --via for each of n1, n2"],
  [REPLACE.replace(" --secret vrrp=vrrp.txt", ""), "is missing these secrets: vrrp"],
  [REPLACE.replace("n4.yaml", "multicast.yaml"), "lists none of them in ha.unicastPeers"],
  [REPLACE.replace("--yes", "--dry-run"), "remove n3 from etcd"],
])("%s removes no node", async (line, message) => {
  const result = await site.cctl(line);
  expect(result.out + result.err).toContain(message);
  expect([removed, site.node("n4").state.documents.latest()]).toEqual([[], undefined]);
});

test("removes no node while a second controller is unreachable", async () => {
  site.controlPlane.silent = ["n2", "n3"];
  expect((await site.cctl(REPLACE)).err).toContain("other controllers besides n3 are also down");
  expect(removed).toEqual([]);
});

test("removes no node if etcd could not accept the new one, although it has quorum", async () => {
  Object.assign(site.controlPlane, { members: ["n1", "n2", "n3", "n5", "n6"], silent: ["n3", "n6"] });
  expect((await site.cctl(REPLACE)).err).toContain("etcd accepts no new member while n6 is also down");
  expect(removed).toEqual([]);
});

test("does not claim that nothing changed if the removal fails halfway", async () => {
  for (const name of ["n1", "n2"]) site.node(name).k0s.on("etcd leave", { exitCode: 1, stderr: "no leader" });
  expect((await site.cctl(REPLACE)).err).toMatch(/no leader.*n4.*: unchanged\n {2}n3: removal may have started/s);
});

test.each(["", " --via n1"])("leads from a cluster file to cluster apply, with flags '%s'", async (flags) => {
  site.operator.put("site.yaml", "machines:\n  - { name: n3, role: controller }\n");
  const result = await site.cctl(`cluster replace n3 n4 -f site.yaml${flags}`);
  expect([result.err, removed]).toEqual([
    expect.stringContaining("hint: cctl cluster apply -f site.yaml --replace n3\n"),
    [],
  ]);
});
