// budget: 3600 s
/** Tests machines that differ from the usual test VM: an old CPU, no serial port, Ventoy, and network boot first. */
import { afterAll, expect, test } from "bun:test";
import { appendFileSync, copyFileSync, mkdtempSync, rmSync, statSync, truncateSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseEfibootmgr } from "../../boot/uefi/parse.ts";
import type { VmOptions } from "../../sandbox/qemu/options.ts";
import { withVm } from "../../sandbox/qemu/vm.ts";
import { buildCpioArchive } from "./harness/cpio.ts";
import { getTestImage, prepareDirectLiveBoot } from "./harness/image.ts";
import { INSTALL_DOCUMENT } from "./harness/installed.ts";

const image = await getTestImage();
const directory = mkdtempSync(join(tmpdir(), "corium-hardware-"));
afterAll(() => rmSync(directory, { recursive: true, force: true }));

/** This timeout only catches hangs; a boot can take minutes next to other VMs. */
const BOOT_MS = 900_000;
const MIB = 1024 * 1024;

test(
  "names the missing instruction sets and the fix on a qemu64 CPU, on the serial console and on the screen",
  async () => {
    const options = { name: "hardware-cpu", cpuModel: "qemu64", hasScreen: true, shell: false };
    await withVm({ ...options, ...prepareDirectLiveBoot(image) }, async (vm) => {
      await vm.console.expect(/this CPU cannot run Corium: it lacks SSSE3, SSE4\.1, SSE4\.2, POPCNT/, BOOT_MS);
      await vm.console.expect(/Proxmox: host or x86-64-v2-AES/, BOOT_MS);
      await vm.console.expect(/boot failed; rebooting in 30 seconds/, BOOT_MS);
      // In VGA text mode, each character of the screen is followed by a byte with its color.
      const dump = join(directory, "screen");
      await vm.qmp.execute("pmemsave", { val: 0xb8000, size: 0x8000, filename: dump });
      const characters = (await Bun.file(dump).bytes()).filter((_, index) => index % 2 === 0);
      expect(Buffer.from(characters).toString("latin1")).toContain("this CPU cannot run Corium");
    });
  },
  2 * BOOT_MS,
);

/**
 * Imitates a Ventoy drive. The ISO lies inside the drive's first partition, and an addition to the initramfs maps it to
 * /dev/mapper/ventoy just before the root is mounted.
 */
function prepareVentoyBoot(document: string): Pick<VmOptions, "kernel" | "disks"> {
  const isoBytes = statSync(image.iso).size;
  const drive = join(directory, "ventoy.raw");
  writeFileSync(drive, "");
  // The drive is large enough to install on, so only its role as the boot media protects it.
  truncateSync(drive, 8192 * MIB);
  for (const [argv, stdin] of [
    [["sfdisk", "--quiet", "--no-tell-kernel", drive], "label: dos\nstart=2048, type=7\n"],
    [["dd", `if=${image.iso}`, `of=${drive}`, "bs=1M", "seek=2", "conv=notrunc", "status=none"], ""],
  ] as const) {
    const { exitCode, stderr } = Bun.spawnSync([...argv], { stdin: Buffer.from(stdin) });
    expect(exitCode, stderr.toString()).toBe(0);
  }
  const scripts = {
    "ventoy-init": `sed -i '/^mountroot$/i /ventoy-map' /init\nexec /init "$@"`,
    "ventoy-map": `until [ -b /dev/vda1 ]; do sleep 0.2; done
modprobe dm_mod
dmsetup create ventoy --readonly --table '0 ${isoBytes / 512} linear /dev/vda1 2048'`,
  };
  const { kernel } = prepareDirectLiveBoot(image, { document, append: "rdinit=/ventoy-init" });
  if (kernel?.initrd === undefined) throw new Error("the live system has no initramfs");
  const initrd = join(directory, "ventoy-initrd");
  copyFileSync(kernel.initrd, initrd);
  // An appended archive must start at a multiple of four bytes.
  truncateSync(initrd, Math.ceil(statSync(initrd).size / 4) * 4);
  const entries = Object.entries(scripts).map(([path, text]) => ({
    path,
    mode: 0o100755,
    content: `#!/bin/sh\n${text}\n`,
  }));
  appendFileSync(initrd, buildCpioArchive(entries));
  return { kernel: { ...kernel, initrd }, disks: [{ serial: "ventoy", path: drive }] };
}

test(
  "a machine without a serial console boots from Ventoy, protects that drive and keeps a quiet journal",
  async () => {
    const boot = prepareVentoyBoot("role: single\ninstall: { disk: { serial: ventoy }, wipe: true }\n");
    await withVm({ name: "hardware-ventoy", hasSerialConsole: false, hasScreen: true, ...boot }, async (vm) => {
      const { shell } = vm;
      await shell.waitReady(BOOT_MS);
      expect(await shell.must("lsblk -ndo NAME $(findmnt -no SOURCE /run/corium/medium)")).toBe("ventoy");
      const status = "/run/corium/bootstrap.json";
      await shell.must(`until grep -qs '"failed"' ${status}; do sleep 3; done`, BOOT_MS);
      expect(await shell.must(`cat ${status}`)).toContain("the boot media of this system");
      expect(await vm.writeCount("ventoy")).toBe(0);

      expect(await shell.must("cat /sys/class/tty/ttyS0/type")).toBe("0");
      expect(await shell.must("systemctl is-active corium-console@tty1")).toBe("active");
      for (const target of ["multi-user", "corium-rescue", "emergency"])
        expect(await shell.must(`systemctl show -P Wants ${target}.target`)).not.toContain("@ttyS0");
      expect(await shell.must("journalctl -b -o cat | grep -E '@ttyS0|Scheduled restart' || true")).toBe("");

      // Calico's operator mounts this directory into calico-node, and the kubelet creates it first.
      const plugins = "kubelet-plugins/volume/exec/nodeagent~uds";
      await shell.must(`mkdir -p /usr/libexec/kubernetes/${plugins}`);
      await shell.must(`test -d /var/corium/libexec-kubernetes/${plugins}`);
    });
  },
  3 * BOOT_MS,
);

test(
  "a UEFI machine with network boot first in its order starts from the disk after installing",
  async () => {
    // No device has a boot index, because OVMF would then replace the stored boot order at every start.
    const options: VmOptions = {
      name: "hardware-uefi",
      firmware: "ovmf",
      memoryMiB: 1536,
      media: [{ path: image.iso }],
      disks: [{ serial: "system", sizeMiB: 6144 }],
    };
    await withVm(options, async (vm) => {
      const { shell } = vm;
      const readBootMenu = async () => parseEfibootmgr(await shell.must("efibootmgr"));
      // Nothing may be sent to ttyS1 before the console is up, because the firmware and GRUB read every serial port.
      await vm.console.expect(/waiting: a document with an install section/, BOOT_MS);
      await shell.waitReady(BOOT_MS);
      const { entries, order } = await readBootMenu();
      const network = entries.find(({ label }) => label.includes("PXEv4"))?.number;
      if (network === undefined) throw new Error(`the firmware has no network entry: ${JSON.stringify(entries)}`);
      await shell.must(`efibootmgr --bootorder ${[...new Set([network, ...order])].join(",")}`);
      await shell.must(`mkdir -p /etc/corium && cat >/etc/corium/config.yaml <<'END'\n${INSTALL_DOCUMENT}END`);
      await shell.must("systemctl restart --no-block corium-bootstrap");
      await vm.console.expect(/reboot: Restarting system/, 2 * BOOT_MS);

      const [firstAttempt] = await vm.console.expect(/Start PXE|BdsDxe: [a-z ]+ Boot\w{4} "[^"]*"/, BOOT_MS);
      expect(firstAttempt).toMatch(/loading Boot\w{4} "Corium"/);
      await vm.console.expect(/phase: [a-z -]+\(slot A\)/, BOOT_MS);
      await shell.waitReady(BOOT_MS);
      const menu = await readBootMenu();
      const own = menu.entries.filter(({ label }) => label === "Corium");
      const esp = await shell.must("blkid -p -s PART_ENTRY_UUID -o value /dev/vda2");
      expect(own).toMatchObject([{ number: menu.order[0], partUuid: esp }]);
      expect(menu.order[1]).toBe(network);
      // OVMF booted a disk that has the active flag on its second MBR entry, and not on the protective one.
      for (const device of ["/dev/vda", "/dev/sr0"])
        expect(await shell.must(`for at in 446 462; do od -An -tx1 -j $at -N 1 ${device}; done`)).toBe(" 00\n 80");
    });
  },
  5 * BOOT_MS,
);
