/** Checks the lab's traits on one unclaimed node. Each case continues from the previous one. */
import { afterAll, expect } from "bun:test";
import { LAB_HOST_NAME } from "../../sandbox/container/dhcp.ts";
import { createContainerTestLab } from "../../sandbox/container/lab.ts";
import { CONTAINER_LAB_GATEWAY_ADDRESS } from "../../sandbox/container/network.ts";
import { createTestSequence } from "../support/sequence.ts";
import { eventually } from "./harness/eventually.ts";

const TIMEOUT_MS = 300_000;
const lab = await createContainerTestLab({ hasOwnDns: true });
afterAll(() => lab.close(), TIMEOUT_MS);
const node = lab.create("n1", 11, { hasSecondNetwork: true, hasBmc: true, hasTunnel: true });
const step = createTestSequence(TIMEOUT_MS);

const readAddresses = (link: string): Promise<string> => node.shell.must(`ip -4 -o address show dev ${link}`);
const waitForLease = (link: string): Promise<string> =>
  eventually(`a lease on ${link}`, async () => /inet (\S+) .* dynamic /.exec(await readAddresses(link))?.[1]);
const listGateways = async (): Promise<readonly string[]> =>
  (await node.shell.must("ip -4 route show default")).match(/(?<=via )\S+/g) ?? [];

step("a second network, a BMC and a tunnel have addresses while the site's port has no carrier", async () => {
  for (const service of ["carrier", "dhcp", "dns", "ntp"] as const) await node.withhold(service);
  await node.start();
  expect([await waitForLease("host1"), await waitForLease("host2")]).toEqual(["10.0.3.11/24", "169.254.1.11/24"]);
  expect(await readAddresses("tun0")).toContain("10.8.0.11/24");
  expect(await eventually("a gateway", async () => (await listGateways()).join() || undefined)).toBe("10.0.3.1");
  expect(await node.shell.must("ip link show host0")).toContain("NO-CARRIER");
});

step("the image's network file asks for a lease, and gets the reserved one only when DHCP is provided", async () => {
  await node.provide("carrier");
  // The node has sent its first DHCP request by the time it has checked this address for duplicates.
  await eventually("a link-local address", async () =>
    (await node.shell.must("ip -6 address show dev host0 -tentative")).includes("fe80:"),
  );
  expect(await readAddresses("host0")).toBe("");
  await node.provide("dhcp");
  expect(await waitForLease("host0")).toBe(`${node.address}/24`);
  expect(await node.shell.must("networkctl status host0")).toContain(
    "/usr/lib/systemd/network/80-corium-wired.network",
  );
  await eventually("the site's gateway", async () => (await listGateways()).includes(CONTAINER_LAB_GATEWAY_ADDRESS));
});

step("names resolve only when DNS is provided", async () => {
  expect((await node.shell.run(`timeout 1 getent hosts ${LAB_HOST_NAME}`)).stdout).toBe("");
  await node.provide("dns");
  const found = await eventually("the name", () => node.shell.must(`getent hosts ${LAB_HOST_NAME}`));
  expect(found).toStartWith(`${CONTAINER_LAB_GATEWAY_ADDRESS} `);
});

step("the node reports a synchronized clock only when NTP is provided", async () => {
  await lab.enroll(node);
  const readTime = async (): Promise<unknown> => JSON.parse(await lab.operator.must(["time", "n1", "-o", "json"]));
  expect(await readTime()).toMatchObject({ synchronized: false });
  await node.provide("ntp");
  expect(await readTime()).toMatchObject({ synchronized: true });
});

step("a new router leases an address in another subnet, and the old one can return", async () => {
  async function expectLease(address: string, gateway: string): Promise<void> {
    await node.setLink(false);
    await eventually("the lease to end", async () => (await readAddresses("host0")) === "");
    await node.setLink(true);
    expect([node.address, await waitForLease("host0")]).toEqual([address, `${address}/24`]);
    await eventually("the gateway", async () => (await listGateways()).includes(gateway));
    await node.shell.must(`ping -c 1 -w 20 ${gateway}`);
    await eventually("the name", () => node.shell.must(`getent hosts ${LAB_HOST_NAME}`));
  }
  await lab.network.replaceRouter();
  await expectLease("192.168.1.11", "192.168.1.1");
  await lab.network.restoreRouter();
  await expectLease("10.0.2.11", CONTAINER_LAB_GATEWAY_ADDRESS);
});
