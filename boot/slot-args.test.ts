import { expect, test } from "bun:test";
import {
  describeDroppedKernelArgs,
  listUnsignableKernelArgs,
  selectPersistentKernelArguments,
  withDocumentKernelArgs,
  withRenewalKernelArgs,
} from "./slot-args.ts";

test("keeps the installer's arguments for the node's name, network, time and consoles", () => {
  const cmdline =
    "BOOT_IMAGE=/x boot=corium quiet ip=[2001:db8::2]:::64::eth0:off console=tty0 console=ttyS1,115200 corium.config=https://x/ corium.ntp=10.0.0.1 hostname=n1 norandmaps corium.luks-pcr7=acknowledged corium.mode=live\n";
  expect(selectPersistentKernelArguments(cmdline)).toBe(
    "ip=[2001:db8::2]:::64::eth0:off console=tty0 console=ttyS1,115200 corium.ntp=10.0.0.1 hostname=n1 norandmaps corium.luks-pcr7=acknowledged",
  );
});

test("keeps the installer's arguments for the hardware", () => {
  const args = "nvme_core.default_ps_max_latency_us=0 pcie_aspm=off intel_iommu=on nomodeset module_blacklist=iTCO_wdt";
  expect(selectPersistentKernelArguments(`boot=corium ${args}`)).toBe(args);
});

test.each([
  "vmlinuz initrd=initrd-net BOOTIF=01-52-54-00-12-34-56 corium.root=http://x/root.squashfs corium.sha256=00",
  "corium.renew=n1 corium.rescue=1 systemd.unit=corium-rescue.target rdinit=/vtoy/vtoy",
  "debug fsck.mode=force systemd.log_level=debug memtest=4",
  "site.token=x ds=nocloud url=https://ann:secret@example.net/ systemd.set_credential=a:b",
  'dyndbg="file x.c +p" "hostname=a break" -- nomodeset',
])("does not keep %s", (cmdline) => {
  expect(selectPersistentKernelArguments(cmdline)).toBe("");
});

test("reads a slot's own arguments back from the command line, without GRUB's default consoles or the rescue menu", () => {
  const args = "nomodeset corium.document-args debug pcie_aspm=off";
  const cmdline = `boot=corium console=tty0 corium.part.data=1 ${args} corium.rescue=1 systemd.unit=corium-rescue.target\n`;
  expect(selectPersistentKernelArguments(cmdline)).toBe(args);
});

test.each([
  ["a=1", [], "a=1"],
  ["a=1", ["a=2"], "a=1 corium.document-args a=2"],
  ["a=1 corium.document-args a=2", [], "a=1"],
  ["a=1 corium.document-args b", ["c"], "a=1 corium.document-args c"],
  ["", ["netconsole=@/"], "corium.document-args console=tty0 console=ttyS0,115200 netconsole=@/"],
  ["netconsole=@/ console=tty1", ["-console"], "netconsole=@/ corium.document-args console=tty0 console=ttyS0,115200"],
  ["netconsole=@/", ["console=ttyS1"], "netconsole=@/ corium.document-args console=ttyS1"],
  ["a-b=1 a_b=2 a_bc", ["-a-b"], "a_bc"],
  ["console=tty0 console=ttyS0", ["-console", "console=ttyS1"], "corium.document-args console=ttyS1"],
])("%j with the document's %j becomes %j, and then stays so", (before, kernelArgs, after) => {
  expect(withDocumentKernelArgs(before, { kernelArgs })).toBe(after);
  expect(withDocumentKernelArgs(selectPersistentKernelArguments(after), { kernelArgs })).toBe(after);
});

test("a renewal replaces installer arguments by name, and keeps the node's setup and the document's arguments", () => {
  const media = "hostname=media console=tty0 pcie_aspm=off nomodeset";
  const renewed = withRenewalKernelArgs("hostname=n1 pcie_aspm=force corium.document-args a=1", media);
  expect(renewed).toBe("hostname=n1 pcie_aspm=off nomodeset corium.document-args a=1");
  expect(withRenewalKernelArgs(renewed, media)).toBe(renewed);
});

test("keeps arguments with brackets, semicolons and dollar signs, without a warning", () => {
  const args = "memmap=4K$0x1000 ivrs_ioapic[4]=00:14.0 pci=resource_alignment=20@00:1f.0;20@00:1f.1";
  expect([selectPersistentKernelArguments(args), describeDroppedKernelArgs(args)]).toEqual([args, []]);
});

test("warns about each dropped argument by name, and never shows a value", () => {
  const warnings = describeDroppedKernelArgs(`acpi_osi="Windows 2020" site.token=hunter2 panic=0 a='b hunter2' debug`);
  expect(warnings.map((warning) => warning.replace(/ is not kept .*/, ""))).toEqual([
    "kernel argument acpi_osi",
    "kernel argument site.token",
    "kernel argument panic",
    "kernel argument a",
    "a kernel argument with an invalid name",
  ]);
  expect(warnings.join()).not.toMatch(/hunter2|Windows/);
});

test("a renewal that adds netconsole= keeps the default consoles, and leaves no change pending", () => {
  const renewed = withRenewalKernelArgs("hostname=n1", "netconsole=@/");
  expect(renewed).toBe("hostname=n1 netconsole=@/ corium.document-args console=tty0 console=ttyS0,115200");
  expect(withDocumentKernelArgs(renewed, {})).toBe(renewed);
});

test("arguments that could run other code are not signed, and those of the live system are", () => {
  const harmless = "console=ttyS1 ip=dhcp nosmt quiet corium.config=https://example.net/n.yaml corium.ntp=10.0.0.1";
  const harmful = "rdinit=/bin/sh break=top systemd.debug-shell LD_PRELOAD=x corium.verified=0 sysctl.kernel.x=1";
  expect(listUnsignableKernelArgs(harmless)).toEqual([]);
  expect(listUnsignableKernelArgs(`${harmless} ${harmful}`).join(" ")).toBe(
    "rdinit break systemd.debug_shell LD_PRELOAD corium.verified sysctl.kernel.x",
  );
});

test.each([
  ["console=tty0 console=ttyS0,115200 console=ttyS1", "console=tty0 console=ttyS1 corium.document-args"],
  ["netconsole=@/ console=ttyS0", "netconsole=@/ corium.document-args console=tty0"],
])("corium.serial=off removes the first serial port from '%s', and is kept by upgrades", (installer, expected) => {
  const settings = { kernelArgs: ["corium.serial=off"] };
  const args = withDocumentKernelArgs(installer, settings);
  expect(args).toBe(`${expected} corium.serial=off`);
  expect(withDocumentKernelArgs(selectPersistentKernelArguments(args), settings)).toBe(args);
});
