/** Checks what boot/slot-args.ts assumes about the command lines that the boot loaders build. */
import { expect, test } from "bun:test";
import { describeDroppedKernelArgs, MAX_SLOT_ARGS_LENGTH, selectPersistentKernelArguments } from "../boot/slot-args.ts";
import { renderInstalledGrubConfig } from "./grub-installed.ts";
import { renderMediaGrubConfig } from "./grub-media.ts";
import { renderIpxeScript } from "./ipxe.ts";

const CONSOLES = "console=tty0 console=ttyS0,115200";
const image = { architecture: "amd64" as const, version: "1.0.0", rootHash: "a".repeat(64), hashOffsetBytes: 4096 };

/** Returns the command line of an installed disk's rescue entry, which is the longest one. */
function buildDiskCmdline(args: string, entry: Readonly<Record<string, string>> = {}): string {
  const script = renderInstalledGrubConfig("amd64");
  const values: Readonly<Record<string, string | undefined>> = {
    1: "A",
    consoles: CONSOLES,
    installation: "0".repeat(32),
    roothash: image.rootHash,
    hashoffset: "9".repeat(10),
    mirror: `corium.part.twin=${"0".repeat(36)}`,
    args,
    rescue: /set rescue="(.+)"/.exec(script)?.[1],
    ...entry,
  };
  const line = /if linux \S+ (.*); then/.exec(script)?.[1] ?? "";
  const partUuid = "0".repeat(36);
  return `BOOT_IMAGE=(hd10,gpt3)/vmlinuz ${line.replaceAll(/\$(\w+)/g, (_, name: string) => values[name] ?? partUuid)}`;
}

test("the longest arguments of a slot fit on the kernel command line and are read back unchanged", () => {
  const args = "corium.document-args a=".padEnd(MAX_SLOT_ARGS_LENGTH, "1");
  expect(buildDiskCmdline(args).length).toBeLessThan(2048);
  expect(selectPersistentKernelArguments(buildDiskCmdline(args))).toBe(args);
});

test("the disk's entry without graphics drivers and serial port fits too, and an upgrade keeps none of its arguments", () => {
  const consoles = /"\$basic" \]; then set consoles="(.+)"/.exec(renderInstalledGrubConfig("amd64"))?.[1] ?? "";
  const args = `${CONSOLES} corium.document-args a=`.padEnd(MAX_SLOT_ARGS_LENGTH, "1");
  const cmdline = buildDiskCmdline(args, { consoles, rescue: "" });
  expect(cmdline).toContain(" nomodeset corium.serial=off ");
  expect(cmdline.length).toBeLessThan(2048);
  expect(selectPersistentKernelArguments(cmdline)).toBe(args);
});

test("the installer keeps the arguments of the ISO's entry without graphics drivers and serial port", () => {
  const script = renderMediaGrubConfig(image);
  const [, consoles = "", args = ""] = /--id basic .*\n +set consoles="(.+)"\n +set args="(.+)"/.exec(script) ?? [];
  const line = /^ *linux \S+ (.*)/m.exec(script)?.[1] ?? "";
  const cmdline = line.replace("$consoles", consoles).replace("$args", args);
  expect(selectPersistentKernelArguments(cmdline)).toBe("console=tty0 nomodeset corium.serial=off");
});

test("the installer keeps none of the arguments that the ISO or iPXE adds, except the consoles, and warns about none", () => {
  const iso = /^ *linux \S+ (.*)/m.exec(renderMediaGrubConfig(image))?.[1] ?? "";
  const script = renderIpxeScript({ ...image, sha256: "0", isBaked: true, args: "" });
  const ipxeConsoles = /^isset \$\{consoles\} \|\| set consoles (.*)/m.exec(script)?.[1] ?? "";
  const ipxe = /^kernel (.*) \|\|/m.exec(script)?.[1]?.replace("${consoles}", ipxeConsoles);
  expect(selectPersistentKernelArguments(iso.replace("$consoles", CONSOLES))).toBe(CONSOLES);
  expect(selectPersistentKernelArguments(ipxe ?? "")).toBe(CONSOLES);
  // The boot loader replaces its variables and the kernel's path.
  const expanded = `BOOT_IMAGE=/corium/vmlinuz ${iso} ${ipxe}`.replaceAll(/ \$\S+/g, "");
  expect(describeDroppedKernelArgs(expanded)).toEqual([]);
});

test("the shell loops over /proc/cmdline see the allowed special characters unchanged", () => {
  const args = ["memmap=4K$0x1000", "a=$HOME;b", "ivrs_ioapic[4]=00:14.0", "a=[a-z]/[!b]"];
  expect(selectPersistentKernelArguments(args.join(" "))).toBe(args.join(" "));
  const loop = 'for argument in $(cat); do echo "$argument"; done';
  const { stdout } = Bun.spawnSync(["sh", "-c", loop], { cwd: "/", stdin: Buffer.from(args.join(" ")) });
  expect(stdout.toString()).toBe(`${args.join("\n")}\n`);
});

test("the ISO drops the default consoles for console=, but not for netconsole=", () => {
  const pattern = /regexp '(.+)' "\$args"; then set consoles=""/.exec(renderMediaGrubConfig(image))?.[1] ?? "";
  const results = ["console=ttyS1", "a console=ttyS1", "netconsole=@/"].map((args) => new RegExp(pattern).test(args));
  expect(results).toEqual([true, true, false]);
});
