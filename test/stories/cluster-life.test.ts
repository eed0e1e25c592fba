/** Tests that `cctl cluster apply` removes, replaces and skips machines. A refusal's hint is followed as printed. */
import { afterEach, beforeEach, describe, expect, setDefaultTimeout, test } from "bun:test";
import type { NodeAnswer } from "../../api/wire.ts";
import { planLostNodeRemoval } from "../../k0s/cluster/remove.ts";
import { checkOtherControllersAlive } from "../../k0s/cluster/spare.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { Result } from "../../lib/core/result.ts";
import { type ClusterSite, createClusterSite } from "./cluster-site.ts";

setDefaultTimeout(120_000);

const MESH = "mesh: { network: 10.9.0.0/24 }";
const VIP = "controllers: { ha: { enabled: true, virtualIP: 10.0.0.50/24 } }";
const allWith = (fields: string): string => `all: { cluster: { name: shop, endpoint: 10.0.0.50 }, ${fields} }`;
const REGISTRY = allWith("registries: [{ host: r.example.net, user: u, password: one }]");
const MANIFEST = `controllers: { manifests: [{ name: app, files: [{ name: a.yaml, content: "{apiVersion: v1, kind: Namespace, metadata: {name: a}}" }] }] }`;
const NEW_SAN = "all: { cluster: { name: shop, endpoint: 10.0.0.50, subjectAltNames: [api.example.net] } }";
const THREE = ["c1", "c2", "c3"];

let site: ClusterSite;
beforeEach(() => void (site = createClusterSite()));
afterEach(() => site.close());

async function apply(flags = ""): Promise<string> {
  const { status, all } = await site.apply(`${flags} --yes`.trim());
  if (status !== 0) throw new Error(all);
  return all;
}

/** Expects a refusal that changes nothing, and returns its output. */
async function refuse(flags = ""): Promise<string> {
  const { status, all } = await site.apply(`${flags} --yes`.trim());
  expect({ isRefused: status !== 0, log: site.log, all }).toMatchObject({ isRefused: true, log: [] });
  return all;
}

async function follow(output: string): Promise<string> {
  const { status, all } = await site.followHint(output);
  if (status !== 0) throw new Error(all);
  return all;
}

async function create(names: readonly string[], head = ""): Promise<void> {
  for (const name of names) await site.boot(name, (name.startsWith("c") ? 10 : 20) + Number(name.slice(1)));
  site.write(names, head);
  await apply();
  site.log.length = 0;
}

const peersOf = (name: string) => site.documentOf(name)?.wireguard[0]?.peers.flatMap(({ allowedIPs }) => allowedIPs);

describe("--remove", () => {
  test("drains and resets a worker, deletes its Node and takes it out of the mesh", async () => {
    await create(["c1", "w1", "w2"], MESH);
    site.write(["c1", "w2"], MESH);
    const output = await follow(await apply());
    expect(site.log).toEqual(["drain w1", "reset w1", "delete w1", "change c1", "change w2"]);
    expect(output).toContain("  w1: drained; reset; removed from the cluster\n");
    expect([peersOf("c1"), [...site.kubernetesNodes.keys()]]).toEqual([["10.9.0.22/32"], ["w2"]]);
    expect(JSON.parse((await site.cctl("nodes --offline -o json")).out)).toMatchObject({
      nodes: [{ name: "c1" }, { name: "w2" }],
    });
    expect(await apply("--remove w1")).toMatch(/no change[^]*w1 is no longer in the cluster/);
  });

  test("shows what a reset erases, asks about it, and changes nothing in a dry run or without consent", async () => {
    await create(["c1", "w1"]);
    site.write(["c1"]);
    expect(await apply("--remove W1 --dry-run")).toMatch(/w1 \(.*\): remove\n.*without a drain[^]*erased:[^]*kept:/);
    expect((await site.apply("--remove w1", { answers: ["n"] })).err).toContain("to cluster shop, and reset w1? [y/N]");
    expect(site.log).toEqual([]);
  });

  test("takes a running controller out of etcd, also the one that created the cluster", async () => {
    await create(THREE, VIP);
    site.write(["c2", "c3"], VIP);
    await apply("--remove c1");
    expect([site.log, site.etcdMembers()]).toEqual([
      ["leave c1", "reset c1"],
      ["c2", "c3"],
    ]);
  });

  test("removes a dead controller before it resets or restarts another", async () => {
    await create([...THREE, "c4"]);
    await site.powerOff("c2");
    site.write(["c1", "c4"], NEW_SAN);
    await apply("--remove c3,c2");
    expect(site.log).toEqual(["leave c2", "leave c3", "reset c3", "change c4", "change c1"]);
  });

  test("is what a controller advises for a dead or a running member, and removes two dead ones of five", async () => {
    await create([...THREE, "c4", "c5"]);
    const { machine } = site.node("c1");
    const followNodeHint = (result: Result<unknown, AppError>, more = "") =>
      follow(result.ok ? "" : (result.error.hint ?? "").replace("-f FILE", `-f cluster.yaml${more}`));
    await site.powerOff("c5");
    const cannotSpare = await checkOtherControllersAlive(machine, "c2");
    await site.powerOff("c4");
    site.write(THREE);
    await followNodeHint(cannotSpare, " --remove c4");
    expect(site.etcdMembers()).toEqual(THREE);
    site.write(["c1", "c2"]);
    await followNodeHint(await planLostNodeRemoval(machine, "c3", true));
    expect(site.etcdMembers()).toEqual(["c1", "c2"]);
  });

  test("resets a machine that starts again after it was removed as dead", async () => {
    await create(["c1", "w1"]);
    await site.powerOff("w1");
    site.write(["c1"]);
    expect(await apply("--remove w1")).toContain("if it ever starts again, run this command again to reset it");
    await site.powerOn("w1");
    await apply("--remove w1");
    expect(site.log).toEqual(["delete w1", "reset w1"]);
  });

  test("removes a controller whose k0s is down through the others, and then resets it", async () => {
    await create(THREE);
    await site.powerOff("c3");
    await site.node("c3").reconnect();
    await site.node("c3").machine.systemd.stop("k0scontroller.service");
    site.write(["c1", "c2"]);
    await apply("--remove c3");
    expect(site.log).toEqual(["leave c3", "reset c3"]);
  });

  test("refuses a machine that the cluster sees but cctl cannot reach", async () => {
    await create(["c1", "w1"]);
    await site.node("w1").disconnect();
    site.write(["c1"]);
    expect(await refuse("--remove w1")).toContain("w1 is still running, but does not respond");
  });

  test("refuses a controller that etcd cannot spare", async () => {
    await create(THREE);
    await site.powerOff("c2");
    site.write(["c1", "c2"]);
    expect(await refuse("--remove c3 --skip c2")).toContain("etcd would lose quorum");
  });

  test("never resets another site's machine of the same name", async () => {
    await create(["c1", "w1"]);
    await site.powerOff("w1");
    const [first, file] = [site.node("c1"), site.operator.text("cluster.yaml")];
    site.startAnotherCluster();
    await site.boot("c1", 31);
    await site.boot("w1", 41);
    site.write(["c1", "w1"], "all: { cluster: { name: shop, endpoint: 10.1.0.50 } }");
    await apply();
    site.log.length = 0;
    const machines = [{ name: "c1", role: "controller", address: first.address }];
    site.operator.put("cluster.yaml", file?.replace(/machines: .*/, `machines: ${JSON.stringify(machines)}`) ?? "");
    await apply("--remove w1");
    expect([site.log, site.documentOf("w1")?.cluster.endpoint]).toEqual([["delete w1"], "10.1.0.50"]);
  });

  test("stops at a drain that fails, and says what has changed", async () => {
    await create(["c1", "w1", "w2"]);
    site.node("c1").k0s.kube.pods.push({ namespace: "a", name: "bare", node: "w1", isBare: true });
    site.write(["c1", "w2"]);
    const { status, err } = await site.apply("--remove w1 --yes");
    expect([status, site.log]).toEqual([1, ["drain w1"]]);
    expect(err).toMatch(/failed to drain w1[^]*w2: unchanged\n {2}w1: cordoned\n {2}hint: /);
    expect((await site.cctl(`${/cctl (uncordon .*)/.exec(err)?.[1]} --yes`)).status).toBe(0);
    expect(site.kubernetesNodes.get("w1")?.unschedulable).toBe(false);
  });
});

describe("--replace", () => {
  test("puts new hardware in the place of the dead first controller, with the cluster's VRRP password", async () => {
    await create(THREE, `${VIP}\n${MESH}`);
    await site.powerOff("c1");
    const dead = site.node("c1").address;
    await site.boot("c1", 14);
    site.write(THREE, `${VIP}\n${MESH}`);
    expect(await follow(await refuse())).toContain(`if it is gone for good: cctl forget ${dead}\n`);
    expect(site.log).toEqual(["leave c1", "change c2", "change c3", "join c1"]);
    const [added, kept] = ["c1", "c2"].map((name) => site.node(name).machine.text("/etc/corium/secrets/vrrp"));
    expect([added, site.documentOf("c1")?.join]).toEqual([kept, expect.anything()]);
    expect((await site.cctl("health c1")).status).toBe(0);
    expect(await apply("--replace c1")).toMatch(/no change[^]*c1 is in service and accepts its document/);
  });

  test("drains and resets old hardware that still runs, and only after the flag", async () => {
    await create(["c1", "w1", "w2"], MESH);
    const old = site.node("w1");
    await site.boot("w1", 23);
    site.write(["c1", "w1", "w2"], MESH);
    await follow(await refuse());
    expect(site.log).toEqual(["drain w1", "reset w1", "delete w1", "change c1", "change w2", "join w1"]);
    expect([old.state.baseline.get(), peersOf("w2")]).toEqual([undefined, ["10.9.0.11/32", "10.9.0.21/32"]]);
  });

  test("is not needed for a worker that was reinstalled on the same hardware", async () => {
    await create(["c1", "w1"]);
    await site.powerOff("w1");
    await site.boot("w1", 21);
    site.write(["c1", "w1"]);
    await apply();
    expect(site.log).toEqual(["join w1"]);
  });

  describe("for a Node whose machine is unknown", () => {
    async function putNewWorkerAt(number: number): Promise<void> {
      await create(["c1", "w1"]);
      delete site.kubernetesNodes.get("w1")?.machineID;
      await site.powerOff("w1");
      await site.boot("w1", number);
      site.write(["c1", "w1"]);
    }

    test.each([
      ["by its code", { errorCode: "name-taken" }],
      ["by the text of 0.2.2", { error: ["a node named 'w1' already exists in the cluster: machine 1, not ready"] }],
    ])("is offered once the worker's first boot has found its name taken, %s", async (_, failure) => {
      await putNewWorkerAt(21);
      const { status } = site.node("w1").services;
      const read = status.node.bind(status);
      const readFailed = async (): Promise<NodeAnswer> => {
        const node = await read();
        if (node.setup === undefined || !site.kubernetesNodes.has("w1")) return node;
        return { ...node, setup: { ...node.setup, state: "failed", ...failure } };
      };
      Object.assign(status, { node: readFailed, recent: readFailed });
      await follow(await refuse());
      expect(site.log).toEqual(["delete w1", "join w1"]);
    });
  });

  test.each([
    ["w1", "controller", ["reset w1", "delete w1", "join w1"]],
    ["c1", "worker", ["leave c1", "reset c1", "join c1"]],
  ])("turns %s into a %s without a visit to its console", async (name, role, log) => {
    await create(["c1", "c2", "w1"], VIP);
    site.write(["c1", "c2", "w1"], VIP, { [name]: { role } });
    await follow(await refuse());
    expect<unknown>([site.log, site.documentOf(name)?.role]).toEqual([log, role]);
  });

  test("says that the reset has happened if the operator declines the second plan", async () => {
    await create(["c1", "w1"]);
    site.write(["c1", "w1"], "", { w1: { role: "controller" } });
    const { err } = await site.apply("--replace w1", { answers: ["y", "n"] });
    expect(err).toContain("  w1: reset; removed from the cluster\n");
    expect(err).not.toContain("nothing was changed");
  });

  test("resets no machine whose secrets are not at hand", async () => {
    await create(["c1", "w1"]);
    const registries = [{ host: "r.example.net", user: "u", passwordFrom: { file: "/etc/corium/secrets/registry" } }];
    site.write(["c1", "w1"], "", { w1: { role: "controller", document: { registries } } });
    expect(await refuse("--replace w1")).toContain("needs the secret registry");
  });

  test("removes no dead controller if another dead one would keep its successor from joining", async () => {
    await create([...THREE, "c4", "c5"]);
    for (const name of ["c4", "c5"]) await site.powerOff(name);
    await site.boot("c4", 16);
    site.write([...THREE, "c4"]);
    expect(await refuse("--replace c4")).toContain(
      "cannot join or restart c4 while these controllers are down too: c5",
    );
    await apply("--replace c4 --remove c5");
    expect(site.log).toEqual(["leave c5", "leave c4", "join c4"]);
  });

  test("refuses the last controller, whether it runs or has been wiped", async () => {
    await create(["c1"]);
    site.write(["c1"], "", { c1: { role: "controller+worker" } });
    expect(await refuse("--replace c1")).toContain("the last one needs a restore");
    await site.powerOff("c1");
    await site.boot("c1", 11);
    site.write(["c1"], "", { c1: { mac: "52:54:00:00:00:11" } });
    expect(await refuse("--replace c1")).toContain("add --restore to restore the cluster from its backup");
  });
});

describe("--skip", () => {
  test("changes the others, keeps the machine as their peer, and the next run catches it up", async () => {
    await create(["c1", "w1", "w2"], MESH);
    await site.powerOff("w1");
    site.write(["c1", "w1", "w2"], `${MESH}\n${REGISTRY}`);
    expect(await follow(await refuse())).toContain("both other machines are in service, healthy, and match the file");
    expect([site.log.splice(0), peersOf("c1")]).toEqual([
      ["change c1", "change w2"],
      ["10.9.0.21/32", "10.9.0.22/32"],
    ]);
    await site.powerOn("w1");
    await apply();
    expect(site.log).toEqual(["change w1"]);
  });

  test("leaves out a controller only for changes that the others can make alone", async () => {
    await create(THREE);
    await site.powerOff("c3");
    site.write(THREE, MANIFEST);
    expect(await refuse("--skip c3")).toContain("cannot skip c3: all controllers must change manifests[app] together");
    site.write(THREE, NEW_SAN);
    expect(await refuse("--skip c3 --dry-run")).toContain("no heartbeat from c3");
    await site.boot("c4", 14);
    site.write([...THREE, "c4"]);
    expect(await refuse("--skip c3")).toContain("c4 can join only while all controllers are up");
    site.write(["c1", "c2", "c4"]);
    expect(await refuse()).toContain("no heartbeat from c3");
    site.write(THREE, allWith("time: { servers: [ntp.example.net] }"));
    await apply("--skip c3");
    expect(site.log).toEqual(["change c2", "change c1"]);
  });

  test("creates no second cluster in the place of a skipped controller", async () => {
    await create(["c1"]);
    await site.boot("c2", 12);
    site.write(["c1", "c2"]);
    await site.cctl("pki issue --name bob --role admin --to /bob");
    expect(await refuse("--skip c1 --dir /bob")).toContain("no other controller in the file is in service");
  });
});

test("names that the flags cannot mean are refused before anything changes", async () => {
  await create(["c1", "w1", "w2"]);
  site.write(["c1", "w1"]);
  for (const [flags, message] of [
    ["--remove w1", "the cluster file still lists it"],
    ["--remove w22", "did you mean w2?"],
    ["--remove w_2!", "expected the name of a machine"],
    ["--remove ,", "requires the name of a machine"],
    ["--replace w2", "lists no machine of this name"],
    ["--prefer W2:datastore=disk", "invalid --prefer 'w2': the cluster file lists no machine of this name"],
    ["--skip c1 --skip w1", "names every machine"],
    ["--parallel 0", "expected a number from 1 to 128"],
  ])
    expect(await refuse(flags)).toContain(message ?? "");
});

describe("a new add-on", () => {
  const BACKUP = JSON.stringify({
    path: "/var/backups",
    volumes: { path: "/var/copies", directories: ["/var/stock"] },
  });
  const ADDON =
    "controllers: { addons: [{ name: app, chart: r/app, version: 1.0.0, repository: { name: r, url: https://r.example.net } }] }";

  test.each([
    [
      ["c1", "w1"],
      ["change c1", "change w1", "change c1"],
    ],
    [
      [...THREE, "w1"],
      ["change c2", "change c3", "change c1", "change w1", "stage c2", "stage c3", "stage c1"],
    ],
  ])("is installed on %j only after every machine has the new registry", async (names, order) => {
    await create(names, allWith("upgrades: { automatic: none }"));
    site.write(names, `${ADDON}\n${REGISTRY}`);
    const { apply: service } = site.node("w1").services;
    const real = service.apply.bind(service);
    let addonsDuringChange: unknown;
    service.apply = (request) => {
      addonsDuringChange = site.documentOf("c1")?.addons;
      return real(request);
    };
    await apply();
    expect([site.log, addonsDuringChange]).toEqual([order, []]);
    expect(site.documentOf("c1")).toMatchObject({ addons: [{ name: "app" }], registries: [{ user: "u" }] });
    expect(site.node("c1").state.baseline.get()?.document.text).not.toContain("upgrades");
    expect(await apply()).toContain("no change");
  });

  test.each([
    ["changes that do not concern its images", NEW_SAN],
    [
      "changes that conflict with the old shared settings",
      REGISTRY.replace("registries", `volumes: {}, backup: ${BACKUP}, registries`),
    ],
  ])("is installed before %s", async (_, all) => {
    const roles = { c1: { role: "controller+worker" } };
    const { k0s } = await site.boot("c1", 11);
    k0s.on("kubectl get persistentvolumes", () => JSON.stringify({ items: [] }));
    site.write(["c1"], allWith("volumes: { path: /var/stock }, backup: { enabled: false }"), roles);
    await apply();
    site.write(["c1"], `${ADDON}\n${all}`, roles);
    expect(await apply("--dry-run")).toMatch(/1\. change add-ons.*\n *2\. change c1/);
  });
});

describe("the result", () => {
  test("does not call a degraded machine healthy", async () => {
    await create(["c1", "w1"]);
    site.write(["c1", "w1"], "controllers: { backup: { enabled: true } }");
    expect(await apply()).toContain("both machines are in service and match the file, but c1 is degraded\n");
  });

  test("is a failure that names a controller whose k0s is down", async () => {
    await create(THREE);
    await site.node("c3").machine.systemd.stop("k0scontroller.service");
    expect(await refuse()).toMatch(/c3 is not healthy\n {2}c3: k0s: .* is not active[^]*hint: cctl status c3/);
    expect(await apply("--dry-run")).toContain("c3: warning: not healthy: k0s: ");
  });

  test("lists the changes of an earlier phase when a later one fails", async () => {
    await create(["c1", "w1"]);
    site.write(["c1", "w1"], `${MANIFEST}\n${REGISTRY}`);
    const { apply: service } = site.node("w1").services;
    const real = service.apply.bind(service);
    service.apply = async (request) =>
      request.isDryRun ? real(request) : { kind: "refused", status: 409, body: { error: "not now" } };
    const { err } = await site.apply();
    expect(err).toContain(
      "  c1: add-ons, manifests and k0s settings applied; configuration rolled back\n  w1: unchanged\n",
    );
    expect(err).not.toContain("nothing was changed");
  });
});
