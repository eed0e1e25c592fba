// budget: 5400 s
// needs: network namespaces, dnsmasq, kubectl
/**
 * Follows docs/real-machines.md with its own file and commands: blank machines boot the real image from the network
 * and become a cluster. The last case removes the worker again. Each case continues from the previous one.
 */
import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { CLAIM_LINE_PATTERN, cctlPath } from "../../sandbox/qemu/node.ts";
import type { Vm } from "../../sandbox/qemu/vm.ts";
import { createTestLan } from "../netboot/lan.ts";
import { testNeeding } from "../runner/needs.ts";
import { parseBlockCommands, readClusterFileWithoutBackups, readGuideCodeBlocks } from "../support/guides.ts";
import { createRawImage, hashDiskImage, makeFilesystemInPartition } from "./harness/disk.ts";
import { getTestImage } from "./harness/image.ts";
import { runOnLaptop } from "./harness/laptop.ts";
import { powerOnBlankMachine } from "./harness/netboot-server.ts";
import { ORDINARY_MINI_PC, setDefaultVmTraits } from "../../sandbox/qemu/traits.ts";

setDefaultVmTraits(ORDINARY_MINI_PC);

setDefaultTimeout(3_000_000);
const REBOOT_TIMEOUT_MS = 1_200_000;

const MACS = { controller: "52:54:00:00:00:11", worker: "52:54:00:00:00:21", stranger: "52:54:00:00:00:99" };

const blocks = await readGuideCodeBlocks("docs/real-machines.md");
const commands = blocks.filter(({ kind }) => kind === "sh").flatMap(parseBlockCommands);
const image = await getTestImage();
const lan = await createTestLan();
const home = lan.directory;
const vms: Vm[] = [];
afterAll(async () => {
  await Promise.all(vms.map((vm) => vm.stop()));
  await lan.close();
});
await lan.startRouter({ [MACS.controller]: "192.0.2.11" });
mkdirSync(join(home, "out"));
symlinkSync(image.pxe, join(home, "out/pxe"));

/** Runs a command on the laptop, and returns its output if it succeeds. */
async function runOrThrow([program = "", ...args]: readonly string[]): Promise<string> {
  const argv = [program === "cctl" ? cctlPath : program, ...args];
  const { exitCode, output } = await runOnLaptop(lan, "netboot-cluster", argv);
  if (exitCode !== 0) throw new Error(`${argv.join(" ")} exited with ${exitCode}:\n${output}`);
  return output;
}

/** Runs the page's first command that begins with these words. */
function runFromGuide(start: string, ...more: readonly string[]): Promise<string> {
  const command = commands.find((words) => words.join(" ").startsWith(start));
  if (command === undefined) throw new Error(`the page has no command that begins with: ${start}`);
  return runOrThrow([...command, ...more]);
}

function findVm(name: keyof typeof MACS): Vm {
  const vm = vms.find((each) => each.name === `netboot-${name}`);
  if (vm === undefined) throw new Error(`the ${name} was not started`);
  return vm;
}

async function powerOn(name: keyof typeof MACS, firmware: "bios" | "ovmf", path?: string): Promise<Vm> {
  const vm = await powerOnBlankMachine(lan, { name: `netboot-${name}`, firmware, mac: MACS[name] }, path);
  vms.push(vm);
  return vm;
}

const countWrites = (machines: readonly Vm[]) => Promise.all(machines.map((vm) => vm.writeCount("system")));

test("the page's cluster file is valid", async () => {
  await runFromGuide("cctl cluster init");
  writeFileSync(join(home, "cluster.yaml"), readClusterFileWithoutBackups(blocks));
  await runFromGuide("cctl validate");
});

test("a dry run boots the listed machines, writes no disk, and only lists a machine that is not in the file", async () => {
  const disk = createRawImage(join(home, "stranger.raw"), 64);
  await makeFilesystemInPartition(disk, 32);
  const hashBefore = hashDiskImage(disk);
  const [output, controller, worker, stranger] = await Promise.all([
    runFromGuide("cctl cluster apply", "--dry-run"),
    powerOn("controller", "bios"),
    powerOn("worker", "ovmf"),
    powerOn("stranger", "bios", disk),
  ]);
  expect(output.match(/\/dev\/nvme0n1/g)?.length).toBeGreaterThanOrEqual(2);
  expect(await countWrites([controller, worker, stranger])).toEqual([0, 0, 0]);
  expect(output).toContain(MACS.stranger);
  expect(stranger.console.text()).toContain("Nothing to boot");
  await stranger.stop();
  expect(hashDiskImage(disk)).toBe(hashBefore);
});

test("one command installs the machines and forms the cluster", async () => {
  expect(await runFromGuide("cctl cluster apply", "--yes")).toContain("cluster harbour: applied");
  for (const vm of vms.filter(({ name }) => name !== "netboot-stranger")) {
    expect(vm.console.text()).toContain("Corium: booting from the disk");
    await vm.shell.waitReady(REBOOT_TIMEOUT_MS);
    expect(await vm.shell.must("cat /proc/cmdline")).toContain("corium.mode=disk");
    expect(await vm.shell.must("wg show all allowed-ips")).toContain("10.9.0.");
  }
  expect(await runFromGuide("cctl status")).toMatch(/harbour-1[^]*press-1/);
});

testNeeding(["kubectl"], "the kubeconfig works through the virtual IP", async () => {
  expect(readFileSync(join(home, "harbour.kubeconfig"), "utf8")).toContain("https://192.0.2.100:6443");
  expect(await runFromGuide("kubectl")).toMatch(/harbour-1[^]*press-1/);
});

test("a second run reports no change", async () => {
  expect(await runFromGuide("cctl cluster apply", "--yes")).toContain("cluster harbour: no change");
});

test("a worker that is deleted from the file leaves the mesh and Kubernetes, and is reset", async () => {
  const [controller, worker] = [findVm("controller"), findVm("worker")];
  const listPeers = (): Promise<string> => controller.shell.must("wg show all peers");
  const listNodes = (): Promise<string> => controller.shell.must("k0s kubectl get nodes", REBOOT_TIMEOUT_MS);
  const [, workerKey = ""] = (await worker.shell.must("wg show all public-key")).split("\t");
  expect(workerKey).toHaveLength(44);
  const file = join(home, "cluster.yaml");
  writeFileSync(file, readFileSync(file, "utf8").replace(/^.*name: press-1.*\n?/m, ""));

  const output = await runOrThrow(["cctl", "cluster", "apply", "-f", "cluster.yaml", "--yes"]);
  expect(await listPeers()).toContain(workerKey);
  expect(await listNodes()).toContain("press-1");

  // Nothing serves the network boot any more, so the firmware would wait minutes for it.
  await worker.qmp.execute("qom-set", { path: "nic0", property: "bootindex", value: -1 });
  worker.console.skip();
  const hint = [...(/to remove it: (.*)/.exec(output)?.[1]?.split(" ") ?? []), "--yes"];
  expect(await runOrThrow(hint)).toContain("press-1: drained; reset; removed from the cluster");
  expect(await listPeers()).toBe("");
  expect(await controller.shell.must("wg show interfaces")).not.toBe("");
  expect(await controller.shell.must("cat /etc/corium/config.yaml")).not.toContain(workerKey);
  const nodes = await listNodes();
  expect([nodes.includes("harbour-1"), nodes.includes("press-1")]).toEqual([true, false]);

  await worker.console.expect(CLAIM_LINE_PATTERN, REBOOT_TIMEOUT_MS);
  await worker.shell.waitReady(REBOOT_TIMEOUT_MS);
  expect(await worker.shell.must("wg show interfaces; ls -A /var/lib/k0s")).toBe("");
  expect((await worker.shell.run("test -e /etc/corium/config.yaml")).exitCode).toBe(1);
  expect(await runOrThrow(hint)).toContain("cluster harbour: no change");
});
