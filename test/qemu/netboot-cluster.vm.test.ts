// budget: 3000 s
// needs: network namespaces, dnsmasq, kubectl
/**
 * Follows docs/getting-started.md with its own file and commands: blank machines boot the real image from the network
 * and become a cluster. Each case continues from the previous one.
 */
import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { cctlPath } from "../../sandbox/qemu/node.ts";
import { type Vm, startVm } from "../../sandbox/qemu/vm.ts";
import { createTestLan } from "../netboot/lan.ts";
import { testNeeding } from "../runner/needs.ts";
import { parseBlockCommands, readGuideCodeBlocks } from "../support/guides.ts";
import { createRawImage, hashDiskImage, makeFilesystemInPartition } from "./harness/disk.ts";
import { getTestImage } from "./harness/image.ts";
import { runOnLaptop } from "./harness/laptop.ts";

setDefaultTimeout(1_500_000);

const MACS = { controller: "52:54:00:00:00:11", worker: "52:54:00:00:00:21", stranger: "52:54:00:00:00:99" };

const blocks = await readGuideCodeBlocks("docs/getting-started.md");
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
symlinkSync(image.pxe, join(home, "pxe-amd64"));

/** Runs the page's first command that begins with these words on the laptop, and returns its output if it succeeds. */
async function runFromGuide(start: string, ...more: readonly string[]): Promise<string> {
  const [program, ...args] = commands.find((words) => words.join(" ").startsWith(start)) ?? [];
  if (program === undefined) throw new Error(`the page has no command that begins with: ${start}`);
  const argv = [program === "cctl" ? cctlPath : program, ...args, ...more];
  const { exitCode, output } = await runOnLaptop(lan, "netboot-cluster", argv);
  if (exitCode !== 0) throw new Error(`${argv.join(" ")} exited with ${exitCode}:\n${output}`);
  return output;
}

async function powerOn(name: keyof typeof MACS, firmware: "bios" | "ovmf", path?: string): Promise<Vm> {
  const vm = await startVm({
    name: `netboot-${name}`,
    firmware,
    mac: MACS[name],
    memoryMiB: 2048,
    disks: [{ serial: "system", bus: "nvme", bootIndex: 1, ...(path === undefined ? { sizeMiB: 8192 } : { path }) }],
    tap: { ...(await lan.addTap()), hasIpxeRom: firmware === "bios" },
    // This makes SeaBIOS copy its screen to the serial port.
    extraArgs: ["-machine", "graphics=off"],
  });
  vms.push(vm);
  return vm;
}

const countWrites = (machines: readonly Vm[]) => Promise.all(machines.map((vm) => vm.writeCount("system")));

test("the page's cluster file is valid", async () => {
  await runFromGuide("cctl cluster init");
  writeFileSync(join(home, "cluster.yaml"), blocks.find(({ file }) => file === "cluster.yaml")?.text ?? "");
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
    await vm.shell.waitReady(120_000);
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
