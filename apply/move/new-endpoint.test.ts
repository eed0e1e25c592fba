/** Tests a node's part in the move of its whole cluster, after a new router has given it a lease in another subnet. */
import { afterEach, describe, expect, setDefaultTimeout, test } from "bun:test";
import { ADMIN_KUBECONFIG_PATH, K0S_CONFIG_PATH, KUBELET_KUBECONFIG_PATH } from "../../k0s/paths.ts";
import { cleanUpApplyTestNodes } from "../../test/support/apply-test-node.ts";
import { fakeKube } from "../../test/support/fake-k0s/kube.ts";
import { FAKE_INTERFACE_MACS } from "../../test/support/fake-network.ts";
import { createMovableNode, errorOf } from "../../test/support/movable-node.ts";
import { OLD_NODE_ADDRESS } from "../../test/support/moving-node.ts";

setDefaultTimeout(60_000);
afterEach(cleanUpApplyTestNodes);

const [OLD_VIP, VIP, LEASE] = ["192.0.2.99", "192.168.1.99", "192.168.1.10"];
const MESH = "wireguard: [{name: wg0, address: 10.9.0.1/24, generateKey: true, nodeAddress: true, listenPort: 51820}]";
const withVip = (vip: string, more = ""): string =>
  `cluster: {endpoint: ${vip}}\nha: {enabled: true, virtualIP: ${vip}/24, authPass: secret12${more}}`;

function createNode(head: string, fields: string, address: string | null = OLD_NODE_ADDRESS) {
  const one = createMovableNode(head, fields, address);
  const { fake, network } = one;
  const addressesOf = network.addressesOf.bind(network);
  network.lease = `${LEASE}/24`;
  network.addressesOf = (name) => [...(name === "eno1" ? [`${OLD_NODE_ADDRESS}/24`] : []), ...addressesOf(name)];
  const kept = { lease: LEASE, members: [] };
  const record = {
    link: "eno1",
    mac: FAKE_INTERFACE_MACS.eno1,
    address: OLD_NODE_ADDRESS,
    prefix: 24,
    members: [],
    isAlone: false,
    kept,
  };
  fake.put(`${one.service.dependencies.paths.stateDir}/state/lease.json`, JSON.stringify(record));
  const kubeconfig = fake.text(KUBELET_KUBECONFIG_PATH) ?? "";
  fake.put(ADMIN_KUBECONFIG_PATH, kubeconfig);
  if (head.includes("role: worker")) fake.put(KUBELET_KUBECONFIG_PATH, kubeconfig.replace("localhost", OLD_VIP));
  one.k0s.kube = fakeKube("n1", "w1");
  const follow = (next: string, withCluster = {}, more = {}) =>
    one.move(next, { mode: { kind: "move", withCluster }, ...more });
  const serverOf = () => /https:\/\/([\w.]+)/.exec(fake.text(KUBELET_KUBECONFIG_PATH) ?? "")?.[1];
  return Object.assign(one, { follow, serverOf });
}

describe("a controller", () => {
  const createController = (more = "") => createNode(`role: controller+worker\n${more}`, withVip(OLD_VIP));

  test("takes its lease, the virtual IP and the endpoint in one restart, and then has nothing left to do", async () => {
    const one = createController();
    const outcome = await one.follow(withVip(VIP));
    expect(outcome).toMatchObject({
      answer: { apiHost: VIP, move: { from: OLD_NODE_ADDRESS, to: LEASE, needsReboot: true } },
    });
    await one.tell(outcome);
    expect([one.recorded()?.nodeIp, one.etcd.peerUrl]).toEqual([LEASE, `https://${LEASE}:2380`]);
    expect(one.naming("192.0.2.")).toEqual([]);
    expect(await one.follow(withVip(VIP))).toMatchObject({ answer: { status: "unchanged", apiHost: VIP } });
  });

  test("gets its old virtual IP back in a rollback", async () => {
    const one = createController();
    const before = one.etc();
    await one.tell(await one.follow(withVip(VIP)), "take-back");
    expect(one.etc()).toEqual(before);
  });

  test("on the mesh changes only the virtual IP and the endpoint, and needs no reboot", async () => {
    const one = createController(MESH);
    const outcome = await one.follow(withVip(VIP));
    expect(outcome).toMatchObject({ answer: { restarted: ["k0scontroller"] } });
    expect(outcome).not.toMatchObject({ answer: { move: { needsReboot: true } } });
    await one.tell(outcome);
    expect(one.recorded()?.nodeIp).toBe("10.9.0.1");
    expect(one.fake.text(K0S_CONFIG_PATH)).toContain(`${VIP}/24`);
  });

  test("without an endpoint or a recorded address records its lease, and sends its workers there", async () => {
    const one = createNode("role: controller", "", null);
    const outcome = await one.follow("");
    expect(outcome).toMatchObject({ answer: { apiHost: LEASE, move: { from: OLD_NODE_ADDRESS, to: LEASE } } });
    await one.tell(outcome);
    expect(one.recorded()?.apiAddress).toBe(LEASE);
  });

  test.each([
    ["a virtual IP in the old subnet", MESH, withVip(OLD_VIP), "is not in the new subnet of eno1"],
    ["another change of ha", "", withVip(VIP, ", virtualRouterID: 7"), "ha.virtualRouterID"],
  ])("refuses %s", async (_, more, next, text) => {
    expect(errorOf(await createController(more).follow(next))).toContain(text);
  });

  test("refuses an endpoint that is still its old address", async () => {
    const endpoint = `cluster: {endpoint: ${OLD_NODE_ADDRESS}}`;
    const one = createNode(`role: controller\n${MESH}`, endpoint);
    expect(errorOf(await one.follow(endpoint))).toContain("change cluster.endpoint too");
  });

  test("refuses a virtual IP that another machine has, unless its own cluster responds there", async () => {
    const one = createController();
    one.network.routers = [VIP];
    const dryRun = () => one.follow(withVip(VIP), {}, { isDryRun: true });
    expect(errorOf(await dryRun())).toContain(`${VIP} is already in use by the machine 52:54:00:00:00:fe`);
    one.reachableHosts.push(VIP);
    // The virtual IP's holder passes the connection on to a controller that has not moved yet.
    one.unnamedHosts.push(VIP);
    expect(await dryRun()).toMatchObject({ answer: { status: "planned" } });
  });

  test("refuses a firewall that admits the operator neither now nor afterward", async () => {
    const withFirewall = (vip: string, subnet: string) =>
      `${withVip(vip)}\nfirewall: {operators: [${subnet}], members: [192.0.2.0/24]}`;
    const one = createNode("role: controller", withFirewall(OLD_VIP, "192.0.2.0/24"));
    const dryRun = async (subnet: string, address: string) =>
      errorOf(await one.follow(withFirewall(VIP, subnet), {}, { isDryRun: true, caller: { address } }));
    expect(await dryRun("192.0.2.0/24", "192.168.1.7")).toContain("would lock you out");
    expect(await dryRun("192.168.1.0/24", "192.168.1.7")).not.toContain("would lock you out");
    expect(await dryRun("192.168.1.0/24", "192.0.2.7")).not.toContain("would lock you out");
  });

  test("refuses if it cannot probe the virtual IP", async () => {
    const one = createController();
    one.fake.programs.set("arping", () => ({ exitCode: 2 }));
    expect(errorOf(await one.follow(withVip(VIP)))).toContain(`failed to check whether ${VIP} is free`);
  });

  test("leads to --move all from a move of its own and from an ordinary apply", async () => {
    const one = createController();
    expect(errorOf(await one.move(withVip(OLD_VIP)))).toContain("--move all");
    const applied = errorOf(await one.move(withVip(VIP), { mode: undefined }));
    expect(applied).toContain("--move all");
    expect(applied).not.toContain("reset");
  });
});

describe("a worker", () => {
  const HEAD = "role: worker\njoin: {tokenFrom: {file: /etc/corium/secrets/join-token}}";

  test("without a recorded address switches its kubelet to the new endpoint, and still records none", async () => {
    const one = createNode(HEAD, "", null);
    one.reachableHosts.push(VIP);
    Object.assign(one.node, { address: LEASE, isStuck: true });
    const outcome = await one.follow("", { apiHost: VIP });
    expect(outcome).toMatchObject({ answer: { move: { to: LEASE, needsReboot: true } } });
    await one.tell(outcome);
    expect([one.serverOf(), one.recorded()]).toEqual([VIP, {}]);
    expect(await one.follow("", { apiHost: VIP })).toMatchObject({ answer: { status: "unchanged" } });
  });

  test("rolls back if the cluster does not respond at the new endpoint", async () => {
    const one = createNode(`${HEAD}\n${MESH}`, "");
    expect(errorOf(await one.follow("", { apiHost: VIP }))).toContain(`the cluster to respond at ${VIP}`);
    expect(one.serverOf()).toBe(OLD_VIP);
  });

  test("keeps a DNS name as its server", async () => {
    const one = createNode(`${HEAD}\n${MESH}`, "");
    one.fake.put(
      KUBELET_KUBECONFIG_PATH,
      one.fake.text(KUBELET_KUBECONFIG_PATH)?.replace(OLD_VIP, "api.example.net") ?? "",
    );
    expect(await one.follow("", { apiHost: VIP })).toMatchObject({ answer: { status: "unchanged" } });
  });
});
