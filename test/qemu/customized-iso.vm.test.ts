// budget: 1800 s
/** Boots ISOs that `cctl iso customize` wrote, through the firmware and the ISO's own GRUB. */
import { afterAll, expect, test } from "bun:test";
import { cpSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { proveBootedFromMedia } from "../../cctl/media/prove.ts";
import { ok } from "../../lib/core/result.ts";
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

const prove = (vm: Vm, store: string) =>
  proveBootedFromMedia(
    createQuietCctlContext(createRealHost(), at(store)),
    { host: "127.0.0.1", port: vm.port(API_PORT) },
    undefined,
  );

async function waitForProof(vm: Vm): Promise<string | undefined> {
  // OVMF passes the shell's serial port to GRUB, where any key would stop the countdown.
  await vm.console.expect(/phase: /, LONG_MS);
  await vm.shell.waitReady(LONG_MS);
  await until("the API", async () => (await prove(vm, "ours")).ok, { limitMs: LONG_MS });
  const proven = await prove(vm, "ours");
  return proven.ok ? proven.value?.fingerprint : undefined;
}

test.each([
  ["bios", "cd"],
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
    await withVm({ ...machine, media: [{ path: at("ours.iso"), as, bootIndex: 0 }] }, async (vm) => {
      expect(await waitForProof(vm)).toStartWith("SHA256:");
      expect(await prove(vm, "theirs")).toEqual(ok(undefined));
      expect(await vm.shell.must("cat /proc/cmdline")).toContain(" site.rack=a;$7");
      const waiting = "until grep -q 'wait for cctl' /run/corium/bootstrap.json; do sleep 1; done; sync";
      await vm.shell.must(waiting, LONG_MS);
    });
    expect(hashDiskImage(disk)).toBe(before);
  },
  LONG_MS,
);

test(
  "a machine whose clock is decades ahead installs a document without an api block, and keeps its claim and proof",
  async () => {
    const disks = [{ serial: "system", path: createRawImage(at("installed.raw"), 6144) }];
    const machine = { memoryMiB: 1536, forwards: [API_PORT], disks, isIsolated: true, isRebootExit: true };
    const media = [{ path: at("ours.iso"), bootIndex: 0 }];
    let fingerprint: string | undefined;
    await withVm({ ...machine, name: "customized-install", media }, async (vm) => {
      await vm.shell.waitReady(LONG_MS);
      await vm.shell.must("date -s 2070-01-01");
      fingerprint = await waitForProof(vm);
      expect(await vm.shell.must("date +%Y")).not.toBe("2070");
      const address = `127.0.0.1:${vm.port(API_PORT)}`;
      expect(await cctl("ours", "trust", address)).toContain(`with fingerprint ${fingerprint}`);
      await cctl("ours", "apply", address, "--file", at("node.yaml"), "--yes");
      await vm.waitExit(LONG_MS);
    });
    await withVm({ ...machine, name: "customized-installed" }, async (vm) => {
      expect(await waitForProof(vm)).toBe(fingerprint ?? "");
      const key = (await Bun.file(at(`ours/media/${readdirSync(at("ours/media"))[0]}`)).text()).trim();
      expect(await vm.shell.must("journalctl --no-pager -o cat | grep -Eo '[0-9a-f]{64}' | sort -u")).not.toContain(
        key,
      );
    });
  },
  2 * LONG_MS,
);
