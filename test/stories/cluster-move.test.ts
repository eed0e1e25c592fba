/**
 * Tests `cctl cluster apply --move`. A machine's address in the file is a forwarded port that stays the same, except
 * where a relay stands in for a new address. The container tests change real addresses.
 */
import { afterEach, beforeEach, describe, expect, setDefaultTimeout, test } from "bun:test";
import { type AddressInfo, type Server, type Socket, connect, createServer } from "node:net";
import { peerControllersFilePath } from "../../k0s/cluster/known-controllers.ts";
import { K0S_CONFIG_PATH } from "../../k0s/paths.ts";
import { installFakeBackups } from "../support/fake-backups.ts";
import { type AddressChangeFixture, prepareAddressChange } from "../support/moving-node.ts";
import { type ClusterSite, createClusterSite } from "./cluster-site.ts";
import { treatOperatorAsRemote } from "./remote-operator.ts";

setDefaultTimeout(180_000);

const FIREWALL = "all: { cluster: { name: shop, endpoint: 10.0.0.50 }, firewall: { operators: [10.0.0.0/24] } }";
const NO_FIREWALL = "all: { cluster: { name: shop, endpoint: 10.0.0.50 }, firewall: { enabled: false } }";
const VIP = "controllers: { ha: { enabled: true, virtualIP: 10.0.0.50/24 } }";
const NUMBERS: Readonly<Record<string, number>> = { c1: 11, c2: 12, c3: 13, w1: 21 };
const NEW = "10.0.0.33";

let site: ClusterSite;
const servers: Server[] = [];
const sockets: Socket[] = [];
beforeEach(() => void (site = createClusterSite()));
afterEach(async () => {
  for (const socket of sockets.splice(0)) socket.destroy();
  for (const server of servers.splice(0)) server.close();
  await site.close();
});

const addressOf = (name: string): string => `10.0.0.${NUMBERS[name]}`;
const linksFor = (address: string): object => ({
  document: {
    links: [{ match: "eno1", addresses: [`${address}/24`], gateway: address.replace(/\d+$/, "1") }],
    dns: { servers: [address.replace(/\d+$/, "1")] },
  },
});
const recorded = (name: string) => site.node(name).state.baseline.get()?.addresses.nodeIp;
const membersOf = (name: string) => site.documentOf(name)?.firewall?.members?.map((range) => range.replace("/32", ""));

/** Makes the machine also respond at another loopback address, and returns that. */
async function startRelay(name: string, host: string): Promise<string> {
  const [farHost = "", farPort] = site.node(name).address.split(":");
  const server = createServer((near) => {
    const far = connect(Number(farPort), farHost);
    for (const each of [near, far]) sockets.push(each.on("error", () => {}));
    near.pipe(far).pipe(near);
  });
  servers.push(server);
  await new Promise<void>((resolve) => server.listen(0, host, resolve));
  return `${host}:${(server.address() as AddressInfo).port}`;
}

async function expectSuccess(running: ReturnType<ClusterSite["apply"]>): Promise<string> {
  const { status, all } = await running;
  if (status !== 0) throw new Error(all);
  return all;
}

async function refuse(flags = ""): Promise<string> {
  const { status, all } = await site.apply(`${flags} --yes`.trim());
  expect({ isRefused: status !== 0, log: site.log, all }).toMatchObject({ isRefused: true, log: [] });
  return all;
}

/** Gives the machine a network and a recorded address, and has a reboot end its `moved` state. */
function makeMovable(name: string, address: string): AddressChangeFixture {
  const { machine, k0s, state } = site.node(name);
  const { kube } = k0s;
  const kubeconfig = machine.text("/var/lib/k0s/kubelet.conf");
  const fixture = prepareAddressChange(machine, k0s, state, address);
  k0s.kube = kube;
  machine.put(K0S_CONFIG_PATH, machine.text(K0S_CONFIG_PATH)?.replace(/<secret:[^>]+>/, "password") ?? "");
  const authority = /certificate-authority-data: [\w=+/]+/.exec(kubeconfig ?? "")?.[0];
  const written = machine.text("/var/lib/k0s/kubelet.conf") ?? "";
  machine.put(
    "/var/lib/k0s/kubelet.conf",
    written.replace(/certificate-authority: .*/, (own) => authority ?? own),
  );
  fixture.network.routers = ["10.0.0.1"];
  const systemctl = machine.programs.get("systemctl");
  machine.programs.set("systemctl", (call, host) => {
    if (call.argv.includes("reboot")) {
      site.log.push(`reboot ${name}`);
      state.meta.remove("moved-in-boot");
      state.operations.end(state.operations.running()?.id ?? "", { phase: "succeeded" }, machine.clock.nowMs());
      site.node(name).services.status.invalidate();
    }
    return systemctl?.(call, host) ?? "";
  });
  site.setAddresses(name, () => fixture.network.addressesOf("eno1").map((cidr) => cidr.split("/")[0] ?? ""));
  return fixture;
}

describe("a machine that gets a new static address", () => {
  async function create(names: readonly string[], moving: string, head: string) {
    for (const name of names) await site.boot(name, NUMBERS[name] ?? 0);
    const fields = Object.fromEntries(names.map((name) => [name, linksFor(addressOf(name))]));
    site.write(names, head, fields);
    await expectSuccess(site.apply());
    site.log.length = 0;
    for (const name of names) treatOperatorAsRemote(site.node(name));
    const fixture = makeMovable(moving, addressOf(moving));
    site.write(names, head, { ...fields, [moving]: linksFor(NEW) });
    return fixture;
  }

  test("is refused with the flag, which opens the firewalls, moves a controller and drops its old address", async () => {
    const { etcd } = await create(["c1", "c2", "c3"], "c3", `${FIREWALL}\n${VIP}`);
    const output = await expectSuccess(site.followHint(await refuse()));
    expect(site.log.slice(0, 3).toSorted()).toEqual(["change c1", "change c2", "change c3"]);
    expect(site.log[2]).toBe("change c3");
    expect([recorded("c3"), etcd.peerUrl]).toEqual([NEW, `https://${NEW}:2380`]);
    for (const name of ["c1", "c2", "c3"]) expect(membersOf(name)).toEqual(["10.0.0.11", "10.0.0.12", NEW]);
    expect(output).toContain(`c3: move to ${NEW} done`);
    expect(await expectSuccess(site.apply("--move c3"))).toContain("no change");
  });

  test("changes nothing while another controller is down", async () => {
    await create(["c1", "c2", "c3"], "c3", `${FIREWALL}\n${VIP}`);
    await site.powerOff("c2");
    expect(await refuse("--move c3 --skip c2")).toContain("no heartbeat from c2");
  });

  test("keeps its address if k0s fails there, and moves when the command runs again", async () => {
    await create(["c1", "c2", "c3"], "c3", `${FIREWALL}\n${VIP}`);
    site.node("c3").k0s.poison = NEW;
    const failed = await site.apply("--move c3 --yes");
    expect(failed).toMatchObject({ status: 1, err: expect.stringContaining("c3: move failed and was rolled back") });
    expect([recorded("c3"), membersOf("c1")]).toEqual(["10.0.0.13", expect.arrayContaining(["10.0.0.13"])]);
    delete site.node("c3").k0s.poison;
    await expectSuccess(site.apply("--move c3 --yes"));
    expect(recorded("c3")).toBe(NEW);
  });

  test("reboots a worker afterward, also if the operator declined that at first", async () => {
    await create(["c1", "w1"], "w1", NO_FIREWALL);
    expect((await site.apply("--move w1", { answers: ["y", "n"] })).status).not.toBe(0);
    expect([recorded("w1"), site.log.splice(0)]).toEqual([NEW, ["change w1"]]);
    await expectSuccess(site.followHint(await refuse()));
    expect(site.log).toEqual(["reboot w1"]);
  });

  test("moves to the address that node.addresses selects, and keeps the other one", async () => {
    await create(["c1", "w1"], "w1", "");
    const links = [{ match: "eno1", addresses: [`${addressOf("w1")}/24`, `${NEW}/24`], gateway: "10.0.0.1" }];
    const document = { links, dns: { servers: ["10.0.0.1"] }, node: { addresses: [NEW] } };
    site.write(["c1", "w1"], "", { c1: linksFor(addressOf("c1")), w1: { document } });
    await expectSuccess(site.followHint(await refuse()));
    expect(recorded("w1")).toBe(NEW);
  });

  test("confirms a move that an interrupted run left unconfirmed", async () => {
    await create(["c1", "c2", "c3"], "c3", `${NO_FIREWALL}\n${VIP}`);
    const { apply } = site.node("c3").services;
    const resume = apply.resume.bind(apply);
    apply.resume = async () => ({ kind: "refused", status: 503, body: { error: "lost", reason: "interrupted" } });
    expect((await site.apply("--move c3 --yes")).status).toBe(1);
    apply.resume = resume;
    expect([recorded("c3"), site.log.splice(0)]).toEqual(["10.0.0.13", ["change c3"]]);
    expect(await expectSuccess(site.followHint(await refuse()))).toContain("confirm the interrupted move of c3");
    expect([recorded("c3"), site.log]).toEqual([NEW, []]);
  });
});

describe("a cluster with static addresses that moves to another subnet", () => {
  const names = ["c1", "w1"];
  const headFor = (subnet: string): string =>
    `${FIREWALL}\n${VIP}`.replaceAll("10.0.0.50", `${subnet}.50`).replace("10.0.0.0/24", `10.0.0.0/24, 10.0.1.0/24`);
  const addressesOf = (name: string) => site.documentOf(name)?.links?.flatMap(({ addresses }) => addresses);

  /** Returns the worker's Node. */
  async function create(): Promise<AddressChangeFixture["node"]> {
    for (const name of names) await site.boot(name, NUMBERS[name] ?? 0);
    const write = (subnet: string): void =>
      site.write(
        names,
        headFor(subnet),
        Object.fromEntries(names.map((name) => [name, linksFor(`${subnet}.${NUMBERS[name]}`)])),
      );
    write("10.0.0");
    await expectSuccess(site.apply());
    for (const name of names) treatOperatorAsRemote(site.node(name));
    const fixtures = [makeMovable("c1", addressOf("c1")), makeMovable("w1", addressOf("w1"))] as const;
    for (const { network, reachableHosts } of fixtures) {
      network.routers = ["10.0.0.1", "10.0.1.1"];
      reachableHosts.push("10.0.1.50");
    }
    const { machine, state, services } = site.node("c1");
    const authority = machine.text("/var/lib/k0s/pki/ca.crt") ?? "";
    const backups = installFakeBackups(machine, state);
    machine.put("/var/lib/k0s/pki/ca.crt", authority);
    Object.assign(services, { backups: backups.ports });
    backups.members.delete("kine-state-backup.db");
    backups.members.set("etcd-snapshot.db", "objects");
    site.log.length = 0;
    write("10.0.1");
    return fixtures[1].node;
  }

  test("has both addresses until every machine has switched, and an ordinary apply does not take the old ones", async () => {
    const worker = await create();
    worker.isStuck = true;
    const failed = await site.followHint(await refuse());
    expect(failed).toMatchObject({ status: 1, all: expect.stringContaining("c1: move to 10.0.1.11 done") });
    expect(names.map(recorded)).toEqual(["10.0.1.11", "10.0.0.21"]);
    expect(names.map(addressesOf)).toEqual([11, 21].map((last) => [`10.0.1.${last}/24`, `10.0.0.${last}/24`]));
    expect(membersOf("c1")).toEqual(expect.arrayContaining(["10.0.0.21", "10.0.1.21"]));

    worker.isStuck = false;
    site.log.length = 0;
    const refusal = await refuse();
    expect(refusal).toContain("the move of the cluster is unfinished");
    await expectSuccess(site.followHint(refusal));
    expect(names.map(addressesOf)).toEqual([["10.0.1.11/24"], ["10.0.1.21/24"]]);
    expect(site.documentOf("c1")?.ha.virtualIP).toBe("10.0.1.50/24");
    expect(site.node("w1").machine.text("/var/lib/k0s/kubelet.conf")).toContain("https://10.0.1.50:6443");
    expect(await expectSuccess(site.apply())).toContain("no change");
  });
});

describe("a machine with DHCP", () => {
  const LEASE = "127.0.0.33";

  async function create(names: readonly string[], head = "", fields = {}): Promise<void> {
    for (const name of names) await site.boot(name, NUMBERS[name] ?? 0);
    site.write(names, head, fields);
    await expectSuccess(site.apply());
    site.log.length = 0;
  }

  test("needs the flag if it is a controller that is down, and moves before its VRRP peers restart", async () => {
    const names = ["c1", "c2", "c3"];
    const withPeers = (addresses: readonly string[]) =>
      Object.fromEntries(
        names.map((name, at) => [name, { document: { ha: { unicastPeers: addresses.toSpliced(at, 1) } } }]),
      );
    await create(names, VIP, withPeers(names.map(addressOf)));
    const fixture = makeMovable("c3", "10.0.0.13");
    fixture.network.lease = `${NEW}/24`;
    const { machine, services } = site.node("c3");
    machine.put(peerControllersFilePath(services.paths), names.map(addressOf).join("\n"));
    await machine.systemd.stop(fixture.unit);
    site.write(names, VIP, withPeers(["10.0.0.11", "10.0.0.12", NEW]));
    const refusal = await refuse();
    expect(refusal).toContain(`its address has changed to ${NEW}`);
    await expectSuccess(site.followHint(refusal));
    expect(site.log).toEqual(["change c3", "change c2", "change c1"]);
    expect([recorded("c3"), site.documentOf("c1")?.ha.unicastPeers]).toEqual([NEW, ["10.0.0.12", NEW]]);
  });

  test("moves with the virtual IP and without a backup if it is the only controller, and k0s waits for its old address", async () => {
    await create(["c1"], VIP);
    const fixture = makeMovable("c1", "10.0.0.11");
    fixture.network.lease = "10.0.1.11/24";
    const { machine, services } = site.node("c1");
    machine.put(peerControllersFilePath(services.paths), "10.0.0.11");
    await machine.systemd.stop(fixture.unit);
    site.write(
      ["c1"],
      `all: { cluster: { name: shop, endpoint: 10.0.1.50 } }\n${VIP.replace("10.0.0.50", "10.0.1.50")}`,
    );
    expect(await expectSuccess(site.followHint(await refuse()))).toContain("it cannot make a backup until then");
    expect([recorded("c1"), site.documentOf("c1")?.ha.virtualIP]).toEqual(["10.0.1.11", "10.0.1.50/24"]);
  });

  test("needs no flag if it is a worker whose address k0s chose", async () => {
    await create(["c1", "w1"]);
    site.write(["c1", "w1"], "", { w1: { address: await startRelay("w1", LEASE) } });
    expect(await expectSuccess(site.apply())).toContain("w1 has moved");
    expect(site.log).toEqual([]);
  });

  test("is found by its cluster's name if every address has changed, but only with the flag and no namesake", async () => {
    await create(["c1"]);
    site.write(["c1"], "", { c1: { address: `${LEASE}:1` } });
    expect(await refuse("--timeout 1s")).toContain("timed out waiting");
    expect(await refuse("--move c1")).toContain("its links in the file do not give it the address");
    const [path = ""] = site.operator.paths("/").filter((each) => each.includes("/clusters/"));
    site.operator.put(path.replace(".json", "@2.json"), site.operator.text(path) ?? "");
    expect(await refuse("--move c1 --timeout 1s")).toContain("timed out waiting");
  });

  test("cannot be moved to an address that its links do not give it", async () => {
    await create(["c1", "w1"]);
    site.write(["c1", "w1"], "", { w1: { address: `${LEASE}:1` } });
    expect(await refuse("--move w1")).toContain(`its links in the file do not give it the address ${LEASE}`);
  });
});
