// budget: 3600 s
/** Boots ISOs that `cctl iso customize` wrote, through the firmware and the ISO's own GRUB. */
import { afterAll, expect, test } from "bun:test";
import { cpSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { proveBootedFromMedia } from "../../cctl/media/prove.ts";
import { createRealHost } from "../../lib/host/real.ts";
import { type Vm, withVm } from "../../sandbox/qemu/vm.ts";
import { until } from "../../sandbox/until.ts";
import { createQuietCctlContext } from "../support/boot-media.ts";
import { createRawImage, hashDiskImage, runHostTool } from "./harness/disk.ts";
import { getTestImage } from "./harness/image.ts";
import { DISABLE_ASLR_ARGUMENT } from "../../sandbox/qemu/options.ts";

const LONG_MS = 900_000;
const API_PORT = 7443;
const image = await getTestImage();
const directory = mkdtempSync(join(tmpdir(), "corium-customized-"));
afterAll(() => rmSync(directory, { recursive: true, force: true }));
const at = (name: string): string => join(directory, name);

const cctl = (store: string, ...args: string[]): Promise<string> =>
  runHostTool([process.execPath, join(import.meta.dir, "../../main.ts"), "cctl", ...args, "--dir", at(store)]);

await cctl("ours", "pki", "init");
// This store has the same CA, so the node answers it, but its only media key is that of another ISO.
cpSync(at("ours"), at("theirs"), { recursive: true });
await cctl("theirs", "iso", "customize", image.iso, "--out", at("theirs.iso"), "--operator-ca");
const flags = ["--operator-ca", "--kernel-arg", `${DISABLE_ASLR_ARGUMENT} site.rack=a;$7`];
await cctl("ours", "iso", "customize", at("theirs.iso"), "--out", at("ours.iso"), ...flags);
writeFileSync(at("node.yaml"), "role: single\ninstall: { disk: { serial: system } }\n");

/** Waits for the API's response. Returns the node's fingerprint if it proves itself to this store. */
async function prove(vm: Vm, store: string): Promise<string | undefined> {
  const context = createQuietCctlContext(createRealHost(), at(store));
  const request = async () => {
    const result = await proveBootedFromMedia(context, { host: "127.0.0.1", port: vm.port(API_PORT) }, undefined);
    return result.ok ? { fingerprint: result.value?.fingerprint } : undefined;
  };
  return (await until("the API", request, { limitMs: LONG_MS, everyMs: 3000 })).fingerprint;
}

async function waitForProof(vm: Vm): Promise<string | undefined> {
  // OVMF passes the shell's serial port to GRUB, where any key would stop the countdown.
  await vm.console.expect(/phase: /, LONG_MS);
  await vm.shell.waitReady(LONG_MS);
  return prove(vm, "ours");
}

/** Checks a live system that has booted the customized ISO, and returns its fingerprint. */
async function expectWaitingForOwnStore(vm: Vm): Promise<string> {
  const fingerprint = (await waitForProof(vm)) ?? "";
  expect(fingerprint).toStartWith("SHA256:");
  expect(await prove(vm, "theirs")).toBeUndefined();
  expect(await vm.shell.must("cat /proc/cmdline")).toContain(" site.rack=a;$7");
  await vm.shell.must("until grep -q 'wait for cctl' /run/corium/bootstrap.json; do sleep 3; done; sync", LONG_MS);
  return fingerprint;
}

// The last test boots with BIOS from a CD.
test.each([
  ["bios", "usb"],
  ["ovmf", "cd"],
  ["ovmf", "usb"],
] as const)(
  "boots with %s from %s, proves itself to its own store only, and writes to no disk",
  async (firmware, as) => {
    const name = `customized-${firmware}-${as}`;
    const disk = createRawImage(at(`${name}.raw`), 64);
    const before = hashDiskImage(disk);
    const machine = {
      name,
      firmware,
      memoryMiB: 1024,
      forwards: [API_PORT],
      disks: [{ serial: "system", path: disk }],
    };
    await withVm({ ...machine, media: [{ path: at("ours.iso"), as, bootIndex: 0 }] }, expectWaitingForOwnStore);
    expect(hashDiskImage(disk)).toBe(before);
  },
  LONG_MS,
);

test(
  "a machine whose clock is decades ahead installs a document without an api block, and keeps its claim and proof",
  async () => {
    const disks = [{ serial: "system", path: createRawImage(at("installed.raw"), 6144) }];
    const machine = { memoryMiB: 1536, forwards: [API_PORT], disks, isRestricted: true, isRebootExit: true };
    const media = [{ path: at("ours.iso"), bootIndex: 0 }];
    let fingerprint: string | undefined;
    await withVm({ ...machine, name: "customized-install", media }, async (vm) => {
      await vm.shell.waitReady(LONG_MS);
      await vm.shell.must("date -s 2070-01-01");
      fingerprint = await expectWaitingForOwnStore(vm);
      expect(await vm.writeCount("system")).toBe(0);
      expect(await vm.shell.must("date +%Y")).not.toBe("2070");
      const address = `127.0.0.1:${vm.port(API_PORT)}`;
      expect(await cctl("ours", "trust", address)).toContain(`with fingerprint ${fingerprint}`);
      await cctl("ours", "apply", address, "--file", at("node.yaml"), "--yes");
      await vm.waitExit(LONG_MS);
    });
    await withVm({ ...machine, name: "customized-installed" }, async (vm) => {
      expect(await waitForProof(vm)).toBe(fingerprint ?? "");
      const key = (await Bun.file(at(`ours/media/${readdirSync(at("ours/media"))[0]}`)).text()).trim();
      const logged = await vm.shell.must("journalctl --no-pager -o cat | grep -Eo '[0-9a-f]{64}' | sort -u", LONG_MS);
      expect(logged).not.toContain(key);
    });
  },
  2 * LONG_MS,
);
