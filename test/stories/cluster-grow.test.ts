/** Tests that `cctl cluster apply` grows a small cluster. A refusal's hint is followed as printed. */
import { afterEach, beforeEach, describe, expect, setDefaultTimeout, test } from "bun:test";
import { applyRefusal } from "../../apply/service/model.ts";
import { KUBELET_KUBECONFIG_PATH } from "../../k0s/paths.ts";
import { type FakeBackups, installFakeBackups } from "../support/fake-backups.ts";
import { k0sError } from "../support/fake-k0s.ts";
import { BALANCER_KUBECONFIG_PATH, createGrowingCluster, prepareGrowth } from "../support/growing-node.ts";
import { type ClusterSite, createClusterSite } from "./cluster-site.ts";

setDefaultTimeout(120_000);

const VIP = "10.0.0.50";
const SMALL = "all: { cluster: { name: shop } }";
const HA = `ha: { enabled: true, virtualIP: ${VIP}/24, interface: eth0 }`;
const GROWN = `controllers: { ${HA} }`;
/** The workers' documents do not name the endpoint. */
const GROWN_CONTROLLERS_ONLY = `${SMALL}\ncontrollers: { cluster: { endpoint: ${VIP} }, ${HA} }`;
const ALL = ["c1", "c2", "c3", "w1", "w2"];

let site: ClusterSite;
let cluster: ReturnType<typeof createGrowingCluster>;
let backups: FakeBackups;
beforeEach(() => void (site = createClusterSite()));
afterEach(() => site.close());

async function succeed(run: ReturnType<ClusterSite["apply"]>): Promise<string> {
  const { status, all } = await run;
  if (status !== 0) throw new Error(all);
  return all;
}

/** Expects a refusal that changes nothing, and returns its output. */
async function refuse(flags = ""): Promise<string> {
  const { status, all } = await site.apply(`${flags} --yes`.trim());
  expect({ isRefused: status !== 0, log: site.log, all }).toMatchObject({ isRefused: true, log: [] });
  return all;
}

function enableBackups(name: string): void {
  const { machine, state, services } = site.node(name);
  const authority = machine.text("/var/lib/k0s/pki/ca.crt") ?? "";
  backups = installFakeBackups(machine, state);
  machine.put("/var/lib/k0s/pki/ca.crt", authority);
  Object.assign(services, { backups: backups.ports });
}

async function reportStoppedK0s(name: string): Promise<void> {
  const { status } = site.node(name).services;
  const running = await status.node();
  const stopped = { ...running, kubernetes: { ...running.kubernetes, active: false } };
  Object.assign(status, { node: async () => stopped, recent: async () => stopped });
}

const serverOf = (name: string) =>
  /https:\/\/([\d.]+)/.exec(site.node(name).machine.text(KUBELET_KUBECONFIG_PATH) ?? "")?.[1];
const hasBalancer = (name: string) => site.node(name).machine.text(BALANCER_KUBECONFIG_PATH) !== undefined;

describe("--grow", () => {
  beforeEach(async () => {
    for (const name of ALL) await site.boot(name, (name.startsWith("c") ? 10 : 20) + Number(name.slice(1)));
    site.write(["c1", "w1", "w2"], SMALL);
    await succeed(site.apply());
    cluster = createGrowingCluster("10.0.0.1");
    const { machine: controller, k0s } = site.node("c1");
    for (const name of ["c1", "w1", "w2"])
      prepareGrowth(
        site.node(name).machine,
        site.node(name).state,
        cluster,
        controller.text("/var/lib/k0s/pki/ca.crt"),
      );
    controller.programs.set("arping", () => ({ exitCode: 1 }));
    Object.assign(k0s.controlPlane, { peerUrls: new Map([["c1", "https://127.0.0.11:2380"]]) });
    enableBackups("c1");
    backups.members.delete("kine-state-backup.db");
    backups.members.set("etcd-snapshot.db", "objects");
    site.log.length = 0;
    site.write(ALL, GROWN);
  });

  test("the hint about replacing the last controller says if k0s is down", async () => {
    site.write(["c1", "w1", "w2"], SMALL, { c1: { role: "controller+worker" } });
    await reportStoppedK0s("c1");
    expect(await refuse("--replace c1")).toMatch(/cctl backup c1; k0s is not running/);
  });

  test.each([GROWN, GROWN_CONTROLLERS_ONLY])("backs up, switches every node, then joins (%#)", async (head) => {
    site.write(ALL, head);
    const refused = await refuse();
    expect(refused).not.toContain("reset");
    // An earlier attempt from another computer has left its password.
    site.node("c1").machine.put("/etc/corium/secrets/vrrp", "stale\n", { mode: 0o600 });
    const output = await succeed(site.followHint(refused));
    expect(site.log).toEqual(["change c1", "change w1", "change w2", "join c2", "join c3"]);
    await succeed(site.cctl(`backup check ${/c1: backup saved as ([^;\s]+)/.exec(output)?.[1]}`));
    expect(["w1", "w2"].map((name) => [serverOf(name), hasBalancer(name)])).toEqual([0, 1].map(() => [VIP, true]));
    const passwords = ["c1", "c2", "c3"].map(
      (name) => /authPass: "?([\w.]{8})/.exec(site.node(name).machine.text("/etc/k0s/k0s.yaml") ?? "")?.[1],
    );
    expect([...new Set(passwords)]).toEqual([expect.any(String)]);
    expect(output).not.toContain(passwords[0] ?? "");
    expect(await succeed(site.apply("--grow"))).toContain("no change");
  });

  test("takes controllers with the next Kubernetes minor version only with --kubernetes", async () => {
    for (const name of ["c2", "c3"]) site.node(name).k0s.version = "v1.37.2+k0s.1";
    const refused = await refuse("--grow");
    expect(refused).toContain("boot this machine from a release with k0s v1.36");
    const output = await succeed(site.followHint(refused));
    expect(output).toContain("k0s: v1.36.3+k0s.2 → v1.37.2+k0s.1, a minor version change");
    expect(site.etcdMembers()).toEqual(["c1", "c2", "c3"]);
  });

  test("changes nothing in a dry run, or if the backup fails", async () => {
    expect(await succeed(site.apply("--grow --dry-run"))).toMatch(
      /1\. back up c1[^]*switch to the endpoint[^]*join the/,
    );
    backups.refusal = "disk full";
    expect(await refuse("--grow")).toMatch(/failed to back up c1[^]*nothing was changed on any node/);
  });

  test("leaves every node as it was if a worker's load balancer fails, and grows at the next attempt", async () => {
    cluster.isBalancerImageMissing = true;
    const { status, all } = await site.apply("--grow --parallel 1 --yes");
    expect([status, all]).toEqual([1, expect.stringMatching(/failed on w1[^]*Envoy image/)]);
    expect([cluster.endpoints, serverOf("w1"), hasBalancer("w1")]).toEqual([[], "10.0.0.1", false]);
    expect(site.etcdMembers()).toEqual(["c1"]);
    cluster.isBalancerImageMissing = false;
    // A backup is named after the time, which stands still on a fake machine.
    await site.node("c1").machine.clock.sleep(1000);
    await succeed(site.apply("--grow --yes"));
    expect([site.etcdMembers(), serverOf("w2")]).toEqual([["c1", "c2", "c3"], VIP]);
  });

  test.each([["c1 w1 w2"], ["w1"]])("continues if %s never got the confirmation", async (names) => {
    site.write(ALL, GROWN_CONTROLLERS_ONLY);
    const services = names.split(" ").map((name) => site.node(name).services.apply);
    const originals = services.map((apply) => ({ ...apply }));
    for (const apply of services) Object.assign(apply, { resume: async () => applyRefusal(503, "stuck", "lost") });
    expect((await site.apply("--grow --yes")).status).toBe(1);
    for (const [at, apply] of services.entries()) Object.assign(apply, originals[at]);
    await site.node("c1").machine.clock.sleep(1000);
    await succeed(site.apply("--grow --yes"));
    expect([serverOf("w1"), serverOf("w2"), site.etcdMembers()]).toEqual([VIP, VIP, ["c1", "c2", "c3"]]);
  });

  test("refuses while the cluster's members are unknown", async () => {
    site.write(["c1", "w1", "w2"], GROWN);
    site.node("c1").k0s.on("kubectl get nodes", k0sError("connection refused"));
    expect(await refuse("--grow")).toContain("cannot grow the cluster while its members are unknown");
  });

  test("refuses to leave out a worker that is in the cluster", async () => {
    site.write(ALL.slice(0, -1), GROWN);
    await succeed(site.followHint(await refuse("--grow")));
    expect([[...site.kubernetesNodes.keys()], serverOf("w1")]).toEqual([["w1"], VIP]);
  });

  test("lets a skipped worker catch up, provided that its document has the endpoint", async () => {
    await site.powerOff("w2");
    site.write(ALL, GROWN_CONTROLLERS_ONLY);
    expect(await refuse("--grow --skip w2")).toContain("move cluster.endpoint to the block all");
    site.write(ALL, GROWN);
    await succeed(site.apply("--grow --skip w2 --yes"));
    await site.powerOn("w2");
    site.log.length = 0;
    const output = await succeed(site.followHint(await refuse()));
    expect([site.log, serverOf("w2"), output.includes("back up")]).toEqual([["change w2"], VIP, false]);
  });

  test("is not offered for another virtual IP", async () => {
    await succeed(site.apply("--grow --yes"));
    site.log.length = 0;
    site.write(ALL, `all: { cluster: { name: shop, endpoint: 10.0.0.51 } }\n${GROWN.replace(VIP, "10.0.0.51")}`);
    expect(await refuse()).not.toContain("cluster.yaml --grow");
    await refuse("--grow");
  });
});

describe("a worker beside a single node", () => {
  const SQLITE = `${SMALL}\ncontrollers: { storage: { type: sqlite } }`;
  const writeWith = (role: string, head: string, names = ["c1", "w1"]) => site.write(names, head, { c1: { role } });

  beforeEach(async () => {
    await site.boot("c1", 11);
    await site.boot("w1", 21);
    writeWith("single", SMALL, ["c1"]);
    await succeed(site.apply());
    site.log.length = 0;
  });

  // The container tier also runs the restore and the last apply.
  test("leads from each hint to the next, and to commands that cctl accepts", async () => {
    writeWith("single", SMALL);
    expect(await refuse()).toMatch(/use the role controller\+worker.*storage: \{ type: sqlite \}/);
    writeWith("controller+worker", SMALL);
    expect(await refuse()).toContain("add `storage: { type: sqlite }` to the block controllers");
    writeWith("controller+worker", SQLITE);
    const commands = [...(await refuse()).matchAll(/^ +cctl (.*)$/gm)].map(([, line = ""]) => line);
    expect(commands.slice(2)).toEqual([
      "reset c1 --destroy-cluster --keep-claim",
      "restore c1 c1-single.tar.age --config documents/c1.yaml",
      "cluster apply -f cluster.yaml",
    ]);
    enableBackups("c1");
    for (const command of [...commands.slice(0, 2), `${commands[2]} --dry-run`]) await succeed(site.cctl(command));
    expect(site.operator.text("documents/c1.yaml")).toMatch(/role: controller\+worker[^]*type: sqlite/);
  });

  test("warns that the reset erases the volumes of an encrypted system disk", async () => {
    const { status } = site.node("c1").services;
    const encryption = { unlockedBy: "tpm", isBoundToTpm: true, recoveryKey: "present", isSecureBoot: true } as const;
    const encrypted = { ...(await status.node()), encryption };
    Object.assign(status, { node: async () => encrypted, recent: async () => encrypted });
    writeWith("controller+worker", SQLITE);
    expect(await refuse()).toMatch(/ERASES all volumes[^]*--destroy-cluster\n +cctl enroll c1\n/);
  });

  test("says so if k0s is down, because the commands start with a backup", async () => {
    writeWith("controller+worker", SQLITE);
    expect(await refuse()).not.toContain("k0s is not running");
    await reportStoppedK0s("c1");
    expect(await refuse()).toMatch(/k0s is not running, and a backup needs it[^]*cctl backup c1/);
  });

  test("prints no commands for a file that the restore would not serve", async () => {
    writeWith("controller+worker", GROWN);
    expect(await refuse()).toMatch(/keep c1 as the only controller, without ha; SQLite allows no second one/);
    writeWith("controller+worker", `${SQLITE.replace(" } }", " }, network: { podCIDR: 10.8.0.0/16 } }")}`);
    expect(await refuse()).not.toContain("cluster render");
  });
});
