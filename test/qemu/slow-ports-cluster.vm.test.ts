// budget: 3600 s
// needs: network namespaces, dnsmasq
/** Installs the README's cluster file with the README's command, on machines whose ports get their carriers late. */
import { afterAll, expect } from "bun:test";
import { mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { cctlPath } from "../../sandbox/qemu/node.ts";
import type { VmOptions } from "../../sandbox/qemu/options.ts";
import { carrierLateBy, DEAD_BATTERY_CLOCK } from "../../sandbox/qemu/traits.ts";
import type { Vm } from "../../sandbox/qemu/vm.ts";
import { createTestLan } from "../netboot/lan.ts";
import { parseBlockCommands, readClusterFileWithoutBackups, readGuideCodeBlocks } from "../support/guides.ts";
import { createTestSequence } from "../support/sequence.ts";
import { getTestImage } from "./harness/image.ts";
import { runOnLaptop } from "./harness/laptop.ts";
import { powerOnBlankMachine } from "./harness/netboot-server.ts";

type Machine = Pick<VmOptions, "name">;

const TIMEOUT_MS = 3_000_000;
const [CONTROLLER_ADDRESS, WORKER_ADDRESS, VIP] = ["192.0.2.11", "192.0.2.21", "192.0.2.100"];
const SECOND_NETWORK = "10.0.3.";
const BMC_NETWORK = "169.254.1.";
const CONTROLLER = {
  name: "slow-ports-controller",
  firmware: "bios",
  mac: "52:54:00:00:00:11",
  lateCarrier: carrierLateBy(35),
  clock: DEAD_BATTERY_CLOCK,
  hasSecondNetwork: true,
} as const;
const WORKER = {
  name: "slow-ports-worker",
  firmware: "ovmf",
  mac: "52:54:00:00:00:21",
  lateCarrier: carrierLateBy(5),
  hasBmc: true,
} as const;

const blocks = await readGuideCodeBlocks("README.md");
const image = await getTestImage();
const lan = await createTestLan();
const vms = new Map<string, Vm>();
afterAll(async () => {
  await Promise.all([...vms.values()].map((vm) => vm.stop()));
  await lan.close();
});
await lan.startRouter({ [CONTROLLER.mac]: CONTROLLER_ADDRESS, [WORKER.mac]: WORKER_ADDRESS });
mkdirSync(join(lan.directory, "out"));
symlinkSync(image.pxe, join(lan.directory, "out/pxe"));
writeFileSync(join(lan.directory, "cluster.yaml"), readClusterFileWithoutBackups(blocks));
const step = createTestSequence(TIMEOUT_MS);

async function runCctl(args: readonly string[]): Promise<string> {
  const { exitCode, output } = await runOnLaptop(lan, "slow-ports-cluster", [cctlPath, ...args]);
  expect(exitCode, output).toBe(0);
  return output;
}

async function runOn({ name }: Machine, script: string): Promise<string> {
  const shell = vms.get(name)?.shell;
  if (shell === undefined) throw new Error(`${name} was not started`);
  await shell.waitReady(TIMEOUT_MS);
  return shell.must(script, TIMEOUT_MS);
}

step("one command installs the machines and forms the cluster, without a retry", async () => {
  const commands = blocks.filter(({ kind }) => kind === "sh").flatMap(parseBlockCommands);
  const [, ...args] = commands.find((words) => words.includes("--netboot")) ?? [];
  const [output] = await Promise.all([
    runCctl([...args, "--yes"]),
    ...[CONTROLLER, WORKER].map(async (machine) => vms.set(machine.name, await powerOnBlankMachine(lan, machine))),
  ]);
  expect(output).toContain("cluster harbour: applied");
  for (const text of [output, ...[...vms.values()].map((vm) => vm.console.text())])
    expect(text).not.toContain("cctl retry");
});

step("the controller's second network and the worker's BMC had their leases before the site's network", async () => {
  const script = "journalctl -b -u systemd-networkd -o cat | grep -o 'DHCPv4 address [0-9.]*' | cut -d' ' -f3";
  const readFirstLeases = async (machine: Machine) => (await runOn(machine, script)).split("\n").slice(0, 2);
  expect(await readFirstLeases(CONTROLLER)).toEqual([expect.stringContaining(SECOND_NETWORK), CONTROLLER_ADDRESS]);
  expect(await readFirstLeases(WORKER)).toEqual([expect.stringContaining(BMC_NETWORK), WORKER_ADDRESS]);
});

step("the virtual IP and the mesh use the site's network, and Kubernetes and etcd use the mesh", async () => {
  const port = `$(ip -4 -o address show to ${CONTROLLER_ADDRESS} | cut -d' ' -f2)`;
  expect(await runOn(CONTROLLER, `ip -4 -o address show dev ${port}`)).toContain(` ${VIP}/24 `);
  expect(await runOn(WORKER, "wg show all endpoints")).toEndWith(`${CONTROLLER_ADDRESS}:51820`);
  expect(await runOn(CONTROLLER, "wg show all endpoints")).toEndWith(`${WORKER_ADDRESS}:51820`);
  const readMeshAddress = (machine: Machine) =>
    runOn(machine, "ip -4 -o address show dev wg0 | grep -o '10\\.9\\.0\\.[0-9]*' | head -n 1");
  expect(await runOn(CONTROLLER, "k0s etcd member-list")).toContain(
    `https://${await readMeshAddress(CONTROLLER)}:2380`,
  );
  const nodes = await runOn(CONTROLLER, "k0s kubectl get nodes -o json");
  for (const machine of [CONTROLLER, WORKER]) expect(nodes).toContain(`"${await readMeshAddress(machine)}"`);
  const settings = await runOn(CONTROLLER, "cat /etc/k0s/k0s.yaml");
  for (const network of [SECOND_NETWORK, BMC_NETWORK]) expect(`${nodes}${settings}`).not.toContain(network);
});

step("the controller's clock is right, and the same file then changes nothing", async () => {
  expect(await runOn(CONTROLLER, "timedatectl show -P NTPSynchronized")).toBe("yes");
  expect(await runCctl(["cluster", "apply", "-f", "cluster.yaml", "--yes"])).toContain("cluster harbour: no change");
});
