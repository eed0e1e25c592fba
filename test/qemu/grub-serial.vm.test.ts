// budget: 900 s
/**
 * Runs GRUB's scripts while a device talks on the serial port. The disks have no kernel, so a GRUB that gets past its
 * menu reboots, which ends the VM.
 */
import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { buildInstalledDiskImage } from "../../iso/build/disk.ts";
import { renderInstalledGrubConfig } from "../../iso/grub-installed.ts";
import { renderMediaGrubConfig } from "../../iso/grub-media.ts";
import { buildContainerNodeRootfs } from "../../sandbox/container/image.ts";
import { chooseTestK0s } from "../../sandbox/container/k0s.ts";
import { withVm } from "../../sandbox/qemu/vm.ts";
import { runHostTool } from "./harness/disk.ts";

const TIMEOUT_MS = 120_000;
setDefaultTimeout(2 * TIMEOUT_MS);

const OFF = "corium.serial=off";
const TEXT = "$GPGLL,4916.45,N,12311.12,W*31";
/** Escape opens a hidden menu. */
const BINARY = `${TEXT}\u001b`;
const LAST_MESSAGE = "both slots failed to boot";
const IMAGE = { architecture: "amd64", version: "1.0.0", rootHash: "a".repeat(64), hashOffsetBytes: 4096 } as const;

const root = process.env["CORIUM_CONTAINER_ROOT"] ?? (await buildContainerNodeRootfs(chooseTestK0s()));
const directory = mkdtempSync(join(tmpdir(), "grub-serial-"));
afterAll(() => rmSync(directory, { recursive: true, force: true }));

interface Boot {
  readonly args: string;
  /** If set, the boot media's script runs first, with these arguments, and then starts the disk's. */
  readonly mediaArgs?: string;
  /** Starts a trial boot of slot B, which is empty. */
  readonly isTrial?: true;
  readonly noise?: string;
  readonly firmware?: "ovmf";
}

async function writeDisk({ args, mediaArgs, isTrial }: Boot): Promise<string> {
  const [disk, file] = [join(directory, "disk"), join(directory, "file")];
  writeFileSync(file, "no kernel");
  buildInstalledDiskImage(disk, {
    ...IMAGE,
    args,
    work: join(directory, "work"),
    installation: "1".repeat(32),
    bootFiles: join(root, "usr/share/corium/boot"),
    files: { vmlinuz: file, initrd: file, root: file },
    sizeBytes: 6 * 1024 ** 3,
    environment: (fresh) => (isTrial ? { ...fresh, try: "B" } : fresh),
  });
  const espSector = /disk2 : start= *(\d+)/.exec(await runHostTool(["sfdisk", "--dump", disk]))?.[1];
  const installed = renderInstalledGrubConfig("amd64").replace("sleep 30", "sleep 1");
  const media = renderMediaGrubConfig(IMAGE).replace("/EFI/debian/grub.cfg", "/installed.cfg");
  const files = {
    "EFI/debian/grub.cfg": mediaArgs === undefined ? installed : media,
    "installed.cfg": installed,
    "corium/args": `args="${mediaArgs ?? ""}"\n`,
  };
  for (const [path, text] of Object.entries(files)) {
    writeFileSync(file, text);
    await runHostTool(["mcopy", "-o", "-i", `${disk}@@${Number(espSector) * 512}`, file, `::${path}`]);
  }
  return disk;
}

/** Waits until GRUB reboots, and returns what the serial port received. */
async function runGrub(boot: Boot): Promise<string> {
  const { firmware = "bios", noise = "" } = boot;
  const disks = [{ serial: "system", path: await writeDisk(boot), bootIndex: 0 }];
  return withVm({ name: "grub-serial", firmware, disks, hasScreen: true, isRebootExit: true }, async (vm) => {
    const device = setInterval(() => vm.console.send(noise), 100);
    await vm.waitExit(TIMEOUT_MS).finally(() => clearInterval(device));
    return vm.console.text();
  });
}

test.each(["", "console=tty0"])("GRUB uses the port with the arguments '%s'", async (args) => {
  expect(await runGrub({ args })).toContain(LAST_MESSAGE);
});

test("with corium.serial=off, neither the boot media nor the disk reads or writes the port", async () => {
  expect(await runGrub({ args: OFF, mediaArgs: OFF, noise: BINARY })).toBe("");
});

test("the disk closes the port that plain boot media have opened", async () => {
  const output = await runGrub({ args: OFF, mediaArgs: "" });
  expect(output).toContain("live system");
  expect(output).not.toContain(LAST_MESSAGE);
});

test("the slot of a trial boot decides, and an unreadable one is reported on the port", async () => {
  expect(await runGrub({ args: OFF, isTrial: true })).toContain("failed to read slot B");
});

test("text does not stop the boot if the firmware redirects its console to the port", async () => {
  const output = await runGrub({ args: OFF, mediaArgs: OFF, noise: TEXT, firmware: "ovmf" });
  expect(output).toContain(LAST_MESSAGE);
});
