/** Tests the initramfs's CPU check and its search for the boot media, by running its script on temporary directories. */
import { afterAll, expect, test } from "bun:test";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

const directory = mkdtempSync(join(tmpdir(), "initramfs-"));
afterAll(() => rmSync(directory, { recursive: true, force: true }));
const script = readFileSync(join(import.meta.dir, "initramfs/scripts/corium"), "utf8");
writeFileSync(join(directory, "script"), script.replaceAll(/\/proc\/|\/sys\/class\//g, `${directory}/`));

/** Runs commands after the script, with a refusal that prints its reason and exits instead of rebooting. */
function run(commands: string): string {
  const fakes = `corium_refuse() { printf '%s\\n' "$@"; exit; }; corium_say() { :; }; modprobe() { :; }; sleep() { :; }`;
  const result = Bun.spawnSync(["/bin/sh", "-c", `. ${directory}/script; ${fakes}; ${commands}`]);
  expect(result.stderr.toString()).toBe("");
  return result.stdout.toString();
}

function checkCpu(flags: string): string {
  const cpu = `processor\t: 0\nmodel name\t: sse4_2 popcnt\nflags\t\t: fpu sse sse2 ${flags}\nvmx flags\t: ept\n\n`;
  writeFileSync(join(directory, "cpuinfo"), cpu.repeat(2));
  return run("corium_check_cpu");
}

test("accepts a CPU with SSE4.2 and POPCNT but no AVX", () => {
  expect(checkCpu("pni ssse3 cx16 sse4_1 sse4_2 popcnt")).toBe("");
});

test.each([
  ["qemu64", "pni cx16 hypervisor lahf_lm", "SSSE3, SSE4.1, SSE4.2, POPCNT"],
  ["Core 2", "pni ssse3 cx16 sse4_1", "SSE4.2, POPCNT"],
  ["Phenom", "pni cx16 popcnt sse4a avx512_vpopcntdq", "SSSE3, SSE4.1, SSE4.2"],
])("refuses a %s CPU, and names what is missing and the fix", (_, flags, missing) => {
  const message = checkCpu(flags);
  expect(message).toStartWith(`this CPU cannot run Corium: it lacks ${missing}\n`);
  expect(message).toContain("Proxmox: host");
});

test("finds boot media that is a device-mapper device, as under Ventoy", () => {
  for (const name of ["dm-0", "loop0", "sda"]) mkdirSync(join(directory, "block", name), { recursive: true });
  expect(run(`corium_try_medium() { [ "$1" = /dev/dm-0 ]; }; corium_live_medium; echo "$medium_device"`)).toBe(
    "/dev/dm-0\n",
  );
});
