// budget: 2400 s
/**
 * Nodes boot before their DHCP server, as after a blackout, and become healthy at the right address by themselves. DHCP
 * starts when a node's console shows that it is ready for it. CORIUM_DHCP_DELAY=SECONDS delays it further, and adds the
 * nodes without a tunnel. The second case continues from the first. The third gives a static node a lease at its console.
 */
import { afterAll, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import {
  bootContainerCluster,
  cctlJoinTokenArguments,
  FIRST_BOOT_TIMEOUT_MS,
  renderTestNodeDocument,
  type TestClusterNodeSpec,
} from "../../sandbox/container/cluster.ts";
import { createContainerTestLab } from "../../sandbox/container/lab.ts";
import type { ContainerNode } from "../../sandbox/container/node.ts";
import { createTestSequence } from "../support/sequence.ts";
import { expectStaticNodeFollowsNewRouter } from "./late-dhcp/console-lease.ts";
import { eventually } from "./harness/eventually.ts";

const DELAY_MS = Number(process.env["CORIUM_DHCP_DELAY"] ?? 0) * 1000;
const CONTROLLER = { name: "c1", number: 11, role: "controller+worker" } as const;
const MEMBERS = (
  [
    { name: "single-tunnel", number: 21, role: "single", hasTunnel: true },
    { name: "worker-tunnel", number: 22, role: "worker", hasTunnel: true },
    { name: "single", number: 31, role: "single", hasTunnel: false },
    { name: "worker", number: 32, role: "worker", hasTunnel: false },
  ] as const
).filter(({ hasTunnel }) => hasTunnel || DELAY_MS > 0);

const lab = await createContainerTestLab({ hasOwnDns: true });
const { operator } = lab;
afterAll(() => lab.close(), FIRST_BOOT_TIMEOUT_MS);
const machines = MEMBERS.map((member) => ({ member, node: lab.create(member.name, member.number, member) }));
const step = createTestSequence(DELAY_MS + 2 * FIRST_BOOT_TIMEOUT_MS);
let controller: ContainerNode | undefined;

/** A node without a network cannot be claimed, so its document names the operator's CA. */
async function renderDocument(member: TestClusterNodeSpec): Promise<string> {
  const isWorker = member.role === "worker";
  const token = isWorker ? await operator.must(cctlJoinTokenArguments(CONTROLLER.name, member)) : undefined;
  const operatorCA = readFileSync(join(operator.directory, "store/operator-ca.pem"), "utf8");
  const document = renderTestNodeDocument(member, isWorker ? [CONTROLLER, member] : [member], token);
  return document.replace(/^api: .*/m, `api: ${JSON.stringify({ enabled: true, operatorCA })}`);
}

async function bootBeforeDhcp(node: ContainerNode, consoleLine: RegExp): Promise<void> {
  await node.withhold("dhcp");
  await node.start();
  await node.console.expect(consoleLine, FIRST_BOOT_TIMEOUT_MS);
  await Bun.sleep(DELAY_MS);
  await node.provide("dhcp");
}

async function expectHealthyAtOwnAddress({ member, node }: (typeof machines)[number]): Promise<void> {
  await eventually(`${node.name} to be healthy`, async () => {
    const { phase, health } = (await operator.status(node.name)) ?? {};
    if (phase !== "in-service" || health?.verdict !== "healthy") throw new Error(JSON.stringify({ phase, health }));
    return true;
  });
  const api = (member.role === "worker" ? controller : undefined) ?? node;
  const { status } = JSON.parse(
    await eventually("the Node", () => api.kubectl(["get", "node", node.name, "-o", "json"])),
  ) as {
    readonly status: { readonly addresses: readonly { readonly type: string }[] };
  };
  expect(status.addresses.filter(({ type }) => type === "InternalIP")).toMatchObject([{ address: node.address }]);
  // The simulator does not publish the API server's address.
  if (!lab.k0s.isReal) return;
  // With `cluster.endpoint`, the slice is mirrored from k0s's Endpoints object and has a generated name.
  const selector = "kubernetes.io/service-name=kubernetes";
  const query = ["get", "endpointslices", "-l", selector, "-o", "jsonpath={.items[*].endpoints[*].addresses[*]}"];
  expect(await eventually("the API's endpoint", async () => (await api.kubectl(query)) || undefined)).toBe(api.address);
}

step("a first boot waits for DHCP, and takes the leased address", async () => {
  const founding = bootContainerCluster(lab, [CONTROLLER]).then(([node]) => void (controller = node));
  await Promise.all([
    founding,
    ...machines.map(async (machine) => {
      const { member, node } = machine;
      if (member.role === "worker") await founding;
      node.placeDocument(await renderDocument(member));
      await bootBeforeDhcp(node, /waiting.* DHCP lease/);
      const [, fingerprint = ""] = await node.console.expect(/^fingerprint: (SHA256:\S{43})/m, FIRST_BOOT_TIMEOUT_MS, {
        fromStart: true,
      });
      await operator.must(["trust", node.address, "--fingerprint", fingerprint, "--name", node.name]);
      await operator.waitInService(node.name, FIRST_BOOT_TIMEOUT_MS);
      await expectHealthyAtOwnAddress(machine);
    }),
  ]);
});

step("a boot after a power loss waits for DHCP, and keeps the address", async () => {
  await Promise.all(
    machines.map(async (machine) => {
      await machine.node.cut();
      await bootBeforeDhcp(machine.node, /^phase: in-service/m);
      await expectHealthyAtOwnAddress(machine);
    }),
  );
});

test(
  "a node with a static address gets a lease at its console, and moves to the new router's subnet",
  () => expectStaticNodeFollowsNewRouter(lab),
  2 * FIRST_BOOT_TIMEOUT_MS,
);
