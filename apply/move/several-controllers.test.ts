/** Tests moving one of three controllers that share a virtual IP. */
import { afterEach, describe, expect, setDefaultTimeout, test } from "bun:test";
import { peerControllersFilePath } from "../../k0s/cluster/known-controllers.ts";
import { moveEtcdMember } from "../../k0s/cluster/move-member.ts";
import { K0S_CONFIG_PATH } from "../../k0s/paths.ts";
import { cleanUpApplyTestNodes } from "../../test/support/apply-test-node.ts";
import { controlPlaneOf } from "../../test/support/fake-k0s/control-plane.ts";
import { fakeKube } from "../../test/support/fake-k0s/kube.ts";
import { createMovableNode, errorOf } from "../../test/support/movable-node.ts";
import { linksYamlForAddress, NEW_NODE_ADDRESS, OLD_NODE_ADDRESS } from "../../test/support/moving-node.ts";
import { updateEtcdPeerUrl } from "./complete.ts";

setDefaultTimeout(60_000);
afterEach(cleanUpApplyTestNodes);

const [SECOND, THIRD, VIP] = ["192.0.2.2", "192.0.2.3", "192.0.2.99"];
const HEAD = `role: controller+worker
cluster: {endpoint: ${VIP}}
ha: {enabled: true, virtualIP: ${VIP}/24, authPass: secret12, unicastPeers: [${SECOND}, ${THIRD}]}`;
const urlOf = (address: string): string => `https://${address}:2380`;

function createController(head = HEAD, links = linksYamlForAddress(OLD_NODE_ADDRESS)) {
  const one = createMovableNode(head, links);
  const urls = new Map([OLD_NODE_ADDRESS, SECOND, THIRD].map((address, at) => [`n${at + 1}`, urlOf(address)]));
  Object.assign(one.k0s, { controlPlane: controlPlaneOf(urls), kube: fakeKube("n1", "w1") });
  const saved = [VIP, OLD_NODE_ADDRESS, SECOND, THIRD].join("\n");
  one.fake.put(peerControllersFilePath(one.service.dependencies.paths), saved);
  return Object.assign(one, { urls });
}

describe("a running controller", () => {
  test("keeps its etcd member, and changes its peer URL only after the confirmation", async () => {
    const one = createController();
    const outcome = await one.move();
    expect(outcome).toMatchObject({ answer: { move: { to: NEW_NODE_ADDRESS, otherControllers: [SECOND, THIRD] } } });
    expect(one.urls.get("n1")).toBe(urlOf(OLD_NODE_ADDRESS));
    await one.tell(outcome);
    expect([...one.urls.values()]).toEqual([NEW_NODE_ADDRESS, SECOND, THIRD].map(urlOf));
    expect(one.fake.text(K0S_CONFIG_PATH)).toMatch(/unicastSourceIP: "?192\.0\.2\.11/);
    expect(one.naming(OLD_NODE_ADDRESS)).toEqual([]);
  });

  test("is refused if Kubernetes and VRRP use different addresses", async () => {
    const one = createController(`${HEAD}\nnode: {name: n1, addresses: [192.0.2.0/24]}`);
    const store = one.service.state().baseline;
    const baseline = store.get();
    if (baseline) store.set({ ...baseline, addresses: { ...baseline.addresses, unicastSourceIp: "10.2.0.10" } });
    expect(errorOf(await one.move())).toContain("10.2.0.10 for VRRP");
  });

  test("is refused while another controller is down, except in a dry run that skips the check", async () => {
    const one = createController();
    one.k0s.controlPlane.silent = ["n3"];
    const mode = { kind: "move", skipQuorumCheck: true };
    expect(errorOf(await one.move(undefined, { isDryRun: true }))).toContain("no heartbeat from n3");
    expect(errorOf(await one.move(undefined, { mode }))).toContain("no heartbeat from n3");
    expect(await one.move(undefined, { mode, isDryRun: true })).toMatchObject({ answer: { status: "planned" } });
    expect(one.naming(NEW_NODE_ADDRESS)).toEqual([]);
  });

  test("can move again if a rollback left its member unable to start at the old address", async () => {
    const one = createController();
    await one.tell(await one.move(), "take-back");
    one.etcd.refuses = "list";
    expect(await one.move(undefined, { isDryRun: true })).toMatchObject({ answer: { move: { stopped: true } } });
  });

  test("on an overlay changes only its VRRP source address", async () => {
    const overlay = "{name: wg0, address: 10.9.0.1/24, generateKey: true, nodeAddress: true, listenPort: 51820}";
    const one = createController(`${HEAD}\nwireguard: [${overlay}]`);
    await one.tell(await one.move());
    expect(one.recorded()).toMatchObject({ peerAddress: "10.9.0.1", unicastSourceIp: NEW_NODE_ADDRESS });
    expect(one.urls.get("n1")).toBe(urlOf(OLD_NODE_ADDRESS));
  });
});

describe("a controller that has lost its address", () => {
  async function createStoppedController() {
    const one = createController(HEAD, "");
    one.network.lease = `${NEW_NODE_ADDRESS}/24`;
    await one.fake.systemd.stop(one.unit);
    return one;
  }

  test("moves if it can form a quorum with the members that it last knew", async () => {
    const one = await createStoppedController();
    one.etcd.silent = [THIRD];
    const outcome = await one.move("");
    expect(outcome).toMatchObject({
      answer: { move: { stopped: true, etcdMember: "n1", otherControllers: [SECOND, THIRD] } },
    });
    await one.tell(outcome);
    expect(one.urls.get("n1")).toBe(urlOf(NEW_NODE_ADDRESS));
  });

  test("is refused if it reaches none of them", async () => {
    const one = await createStoppedController();
    one.etcd.silent = [SECOND, THIRD];
    expect(errorOf(await one.move(""))).toMatch(/no quorum after the move.*add 192\.0\.2\.11 to their firewall/);
    expect(one.naming(NEW_NODE_ADDRESS)).toEqual([]);
  });

  test("restores its peer URL if another controller updated it and the move was rolled back", async () => {
    const one = await createStoppedController();
    const outcome = await one.move("");
    one.urls.set("n1", urlOf(NEW_NODE_ADDRESS));
    await one.tell(outcome, "take-back");
    await updateEtcdPeerUrl(one.fake, one.service.state());
    expect(one.urls.get("n1")).toBe(urlOf(OLD_NODE_ADDRESS));
  });
});

describe("updating another controller's member", () => {
  const move = { hostname: "n3", from: THIRD, to: "192.0.2.33" };

  test("changes that member once", async () => {
    const { fake, etcd, urls } = createController();
    etcd.silent = [THIRD];
    expect([await moveEtcdMember(fake, move), await moveEtcdMember(fake, move)]).toEqual([
      { ok: true, value: true },
      { ok: true, value: false },
    ]);
    expect([...urls.values()]).toEqual([OLD_NODE_ADDRESS, SECOND, move.to].map(urlOf));
  });

  test.each([
    ["still responds at 192.0.2.3", [], move],
    ["no etcd member of this cluster responds at 192.0.2.33", [THIRD, move.to], move],
    ["etcd has no member named n4", [THIRD], { ...move, hostname: "n4", from: "192.0.2.4" }],
  ])("refuses: %s", async (message, silent, request) => {
    const { fake, etcd, urls } = createController();
    etcd.silent = silent;
    expect(await moveEtcdMember(fake, request)).toMatchObject({ error: { message: expect.stringContaining(message) } });
    expect(urls.get("n3")).toBe(urlOf(THIRD));
  });
});
