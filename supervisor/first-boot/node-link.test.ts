/** Tests that the plan shows the node's network interface, and that its confirmation binds that choice. */
import { expect, test } from "bun:test";
import type { ApplyAnswer } from "../../api/wire.ts";
import { fakeApi } from "../../test/support/fake-api.ts";
import { FAKE_INTERFACE_MACS, fakeNetwork } from "../../test/support/fake-network.ts";
import {
  createFakeBootstrapServices,
  createFirstBootMachine,
  firstBootPaths,
  readFakeBootstrapStatus,
} from "../../test/support/first-boot.ts";
import { withTimeline } from "../../test/support/timeline.ts";
import { runBootstrap } from "./bootstrap.ts";
import { createFirstBootPlanner } from "./preview.ts";

const SINGLE = "role: single\n";
const ON_ENO1 = { interface: "eno1", mac: FAKE_INTERFACE_MACS.eno1, address: "192.0.2.50" };
const ON_ENO2 = { interface: "eno2", mac: FAKE_INTERFACE_MACS.eno2, address: "198.51.100.7" };
const HA =
  "role: controller\ncluster: {endpoint: 192.0.2.9}\nha: {enabled: true, virtualIP: 192.0.2.9/24, authPass: secret12}\n";

async function createTwoPortMachine(document: string) {
  const node = createFirstBootMachine(undefined);
  const network = Object.assign(fakeNetwork(node.host), { secondLease: "198.51.100.7/24" });
  const api = await fakeApi({
    state: node.state,
    planFirstBoot: createFirstBootPlanner(createFakeBootstrapServices(node)),
  });
  const plan = async (hint?: string) => {
    const headers = hint === undefined ? {} : { "Corium-Interface": hint };
    const response = await api.call("POST", "/v1/config?dryRun=true", { json: { document }, headers });
    return (response.json as unknown as ApplyAnswer).firstBoot;
  };
  const send = async (confirmation: string | undefined) => {
    const { status } = await api.call("POST", "/v1/config", { json: { document, confirmation } });
    node.host.put(firstBootPaths.config, document);
    return status;
  };
  return { node, network, plan, send };
}

test.each([
  ["the first port by name without a hint", SINGLE, undefined, ON_ENO1],
  ["the port of the cluster file's address", SINGLE, `198.51.100.7, ${FAKE_INTERFACE_MACS.eno1}`, ON_ENO2],
  ["the port of its MAC address", SINGLE, `203.0.113.1, ${FAKE_INTERFACE_MACS.eno2}`, ON_ENO2],
  ["node.addresses before a hint", `${SINGLE}node: {addresses: [192.0.2.0/24]}`, "198.51.100.7", ON_ENO1],
  ["the virtual IP's subnet before a hint", HA, "198.51.100.7", { ...ON_ENO1, virtualIpInterface: "eno1" }],
  [
    "a link with a gateway in the document before a hint",
    `${SINGLE}links: [{match: eno1, addresses: [192.0.2.50/24], gateway: 192.0.2.1}]`,
    "198.51.100.7",
    ON_ENO1,
  ],
])("the plan chooses %s", async (_, document, hint, expected) => {
  const { plan } = await createTwoPortMachine(document);
  expect((await plan(hint))?.network).toEqual(expected);
});

test("the first boot waits for the confirmed port, however late it is, and takes its address", async () => {
  const { node, network, plan, send } = await createTwoPortMachine(SINGLE);
  expect(await send((await plan("198.51.100.7"))?.confirmation)).toBe(200);
  network.unplugged = ["eno2"];
  let message: string | undefined;
  const plugIn = (): void => {
    message = readFakeBootstrapStatus(node)?.message;
    network.unplugged = [];
  };
  expect(
    await runBootstrap(createFakeBootstrapServices({ ...node, host: withTimeline(node.host, [[600, plugIn]]) })),
  ).toBe(0);
  expect(message).toStartWith("waiting for a carrier on eno2, which the confirmed plan uses");
  expect(node.state.baseline.get()?.addresses.nodeIp).toBe("198.51.100.7");
});

test("a port that comes up after the plan neither makes it stale nor changes the choice", async () => {
  const { node, network, plan, send } = await createTwoPortMachine(SINGLE);
  network.unplugged = ["eno1"];
  const planned = await plan();
  network.unplugged = [];
  expect([planned?.network, await send(planned?.confirmation)]).toEqual([ON_ENO2, 200]);
  expect(await runBootstrap(createFakeBootstrapServices(node))).toBe(0);
  expect(node.state.baseline.get()?.addresses.nodeIp).toBe("198.51.100.7");
});

test("refuses a confirmation that names another interface than its plan", async () => {
  const { plan, send } = await createTwoPortMachine(SINGLE);
  const { confirmation = "" } = (await plan()) ?? {};
  expect(await send(confirmation.replace(FAKE_INTERFACE_MACS.eno1, FAKE_INTERFACE_MACS.eno2))).toBe(412);
});

test("the plan only warns while the port of the virtual IP may still come up", async () => {
  const { network, plan } = await createTwoPortMachine(HA);
  network.unplugged = ["eno1"];
  const planned = await plan();
  expect([planned?.network, planned?.problems]).toEqual([undefined, []]);
  expect(planned?.warnings.map(({ code }) => code)).toContain("vip-off-subnet");
  Object.assign(network, { unplugged: [], lease: "203.0.113.5/24" });
  expect((await plan())?.problems.map(({ code }) => code)).toEqual(["vip-off-subnet"]);
});
