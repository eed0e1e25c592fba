// budget: 3600 s
// needs: network namespaces, dnsmasq
/** The README's cluster, with its mesh, gets a router with another subnet, and moves there with one command. */
import { afterAll, expect } from "bun:test";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parse } from "yaml";
import { parseNodeReadiness } from "../../k0s/membership/parse.ts";
import { runProgramOrThrow } from "../../sandbox/container/process.ts";
import { CLAIM_LINE_PATTERN, cctlPath } from "../../sandbox/qemu/node.ts";
import type { VmDiskOptions } from "../../sandbox/qemu/options.ts";
import { startVm, type Vm } from "../../sandbox/qemu/vm.ts";
import { until } from "../../sandbox/until.ts";
import { createTestLan } from "../netboot/lan.ts";
import { readClusterFileWithoutBackups, readGuideCodeBlocks } from "../support/guides.ts";
import { createTestSequence } from "../support/sequence.ts";
import { getTestImage } from "./harness/image.ts";
import { createSystemDiskOverlay } from "./harness/installed.ts";
import { runOnLaptop } from "./harness/laptop.ts";

const STEP_TIMEOUT_MS = 1_800_000;
const WAIT_MS = 600_000;
const [OLD, NEW] = ["192.0.2.", "198.51.100."];
const CONTROLLER = { name: "harbour-1", mac: "52:54:00:00:00:11", number: 11 };
const WORKER = { name: "press-1", mac: "52:54:00:00:00:21", number: 21 };
const MACHINES = [CONTROLLER, WORKER];
const APPLY = ["cluster", "apply", "-f", "cluster.yaml", "--yes"];
const MOVE = [...APPLY, "--move", "all"];
type Machine = typeof CONTROLLER;

const blocks = await readGuideCodeBlocks("README.md");
const clusterFile = readClusterFileWithoutBackups(blocks);
const image = await getTestImage();
const lan = await createTestLan();
const vms = new Map<Machine, Vm>();
const disks = new Map<Machine, VmDiskOptions>();
afterAll(async () => {
  await Promise.all([...vms.values()].map((vm) => vm.stop()));
  await lan.close();
});
const step = createTestSequence(STEP_TIMEOUT_MS);

const listReservations = (prefix: string): Record<string, string> =>
  Object.fromEntries(MACHINES.map(({ mac, number }) => [mac, `${prefix}${number}`]));

async function runCctl(args: readonly string[]): Promise<string> {
  const { exitCode, output } = await runOnLaptop(lan, "router-cluster", [cctlPath, ...args]);
  expect(exitCode, output).toBe(0);
  return output;
}

async function runOn(machine: Machine, script: string): Promise<string> {
  const shell = vms.get(machine)?.shell;
  if (shell === undefined) throw new Error(`${machine.name} was not started`);
  await shell.waitReady(WAIT_MS);
  return shell.must(script, WAIT_MS);
}

async function powerOn(machine: Machine, disk: VmDiskOptions): Promise<Vm> {
  const { name, mac } = machine;
  const tap = { ...(await lan.addTap()), hasIpxeRom: false };
  const vm = await startVm({ name: `router-${name}`, mac, memoryMiB: 1280, disks: [disk], tap });
  vms.set(machine, vm);
  return vm;
}

/** Boots a copy of the installed disk, and claims it. All copies have one API key and machine ID, so it gets its own. */
async function bootAndClaim(machine: Machine): Promise<void> {
  const directory = join(lan.directory, machine.name);
  mkdirSync(directory);
  const disk = { ...(await createSystemDiskOverlay(image, directory)), bus: "nvme", bootIndex: 1 } as const;
  disks.set(machine, disk);
  const vm = await powerOn(machine, disk);
  const [, , shared] = await vm.console.expect(CLAIM_LINE_PATTERN, WAIT_MS);
  const id = String(machine.number).repeat(16);
  for (const root of ["/etc", "/var/lib/corium/etc"])
    await runOn(machine, `chmod u+w ${root}/machine-id; echo ${id} >${root}/machine-id`);
  await runOn(machine, "rm /var/lib/corium/api/server.pem && systemctl restart corium-apid");
  let [code, fingerprint] = ["", shared ?? ""];
  while (fingerprint === shared) [, code = "", fingerprint = ""] = await vm.console.expect(CLAIM_LINE_PATTERN, WAIT_MS);
  const claim = ["--code", code, "--fingerprint", fingerprint, "--name", machine.name, "--yes"];
  await runCctl(["enroll", `${OLD}${machine.number}`, ...claim]);
}

async function cutAllPower(whileOff?: () => Promise<void>): Promise<void> {
  for (const vm of vms.values()) await vm.kill();
  for (const vm of vms.values()) await vm.stop();
  await whileOff?.();
  for (const [machine, disk] of disks) await powerOn(machine, disk);
}

/** Expects that both kubelets are Ready in their current boot, and that the mesh carries traffic. */
async function expectClusterRuns(): Promise<void> {
  for (const machine of MACHINES) {
    const bootId = await runOn(machine, "cat /proc/sys/kernel/random/boot_id");
    const isReady = async (): Promise<boolean | undefined> => {
      const text = await runOn(CONTROLLER, `k0s kubectl get node ${machine.name} -o json || true`);
      return parseNodeReadiness(200, text, bootId).isReady;
    };
    await until(`${machine.name} to be Ready`, isReady, { limitMs: WAIT_MS, everyMs: 10_000 });
  }
  await runOn(WORKER, "ping -c 1 -w 120 10.9.0.11");
}

async function requestWithKubeconfig(path: string): Promise<string> {
  const { clusters, users } = parse(readFileSync(join(lan.directory, "harbour.kubeconfig"), "utf8"));
  const fields: Record<string, string> = { ...clusters[0].cluster, ...users[0].user };
  expect(fields["server"]).toBe(`https://${NEW}100:6443`);
  const names = { cacert: "certificate-authority", cert: "client-certificate", key: "client-key" };
  const tls = Object.entries(names).flatMap(([option, name]) => {
    writeFileSync(join(lan.directory, option), Buffer.from(fields[`${name}-data`] ?? "", "base64"));
    return [`--${option}`, join(lan.directory, option)];
  });
  const curl = ["curl", "-fsS", "--noproxy", "*", "--retry", "5", "--retry-all-errors", ...tls];
  return await runProgramOrThrow([...lan.laptop, ...curl, `${fields["server"]}${path}`], WAIT_MS);
}

async function expectClusterMoved(): Promise<void> {
  await expectClusterRuns();
  expect(await runOn(WORKER, "wg show all endpoints")).toEndWith(`${NEW}11:51820`);
  expect(await runOn(CONTROLLER, "wg show all endpoints")).toEndWith(`${NEW}21:51820`);
  const settings = "ip -4 address; grep -rsI '' /etc/corium /etc/k0s /etc/systemd/network /var/lib/k0s/*.conf";
  for (const machine of MACHINES) expect(await runOn(machine, `(${settings}) | grep -F ${OLD} || true`)).toBe("");
  expect(await requestWithKubeconfig("/api/v1/namespaces/default/configmaps/orders")).toContain("order 1001");
  expect(await runCctl(MOVE)).toContain("no change; both machines are in service, healthy, and match the file");
}

step("the README's file forms the cluster", async () => {
  await lan.startRouter(listReservations(OLD));
  writeFileSync(join(lan.directory, "cluster.yaml"), clusterFile);
  await runCctl(["pki", "init"]);
  await runCctl(["backup", "key"]);
  await Promise.all(MACHINES.map(bootAndClaim));
  await runCctl(APPLY);
  const object = { apiVersion: "v1", kind: "ConfigMap", metadata: { name: "orders" }, data: { last: "order 1001" } };
  await runOn(CONTROLLER, `echo '${JSON.stringify(object)}' | k0s kubectl apply -f - && sync`);
});

step("the cluster runs again after a new router and a power loss", async () => {
  await cutAllPower(() => lan.replaceRouter(listReservations(NEW)));
  await expectClusterRuns();
  for (const machine of MACHINES) {
    const addresses = await runOn(machine, "ip -4 -o address");
    for (const prefix of [OLD, NEW]) expect(addresses).toContain(` ${prefix}${machine.number}/24 `);
  }
});

step("one command moves the machines, the virtual IP and the mesh's endpoints", async () => {
  writeFileSync(join(lan.directory, "cluster.yaml"), clusterFile.replaceAll(OLD, NEW));
  await runCctl(MOVE);
  await expectClusterMoved();
});

step("the cluster stays in the new subnet after another power loss", async () => {
  await cutAllPower();
  await expectClusterMoved();
});
