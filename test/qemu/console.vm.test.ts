// budget: 3600 s
/**
 * Tests the serial console as a user would: installs from the CD without a document, then re-keys the node in the
 * rescue menu.
 */
import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createRawImage } from "./harness/disk.ts";
import { getTestImage } from "./harness/image.ts";
import { createTestCctlUser } from "../../sandbox/qemu/node.ts";
import type { VmDiskOptions } from "../../sandbox/qemu/options.ts";
import { PROMPT_READ_PAUSE_MS, bootRescueMenu, createConsoleTypist } from "./harness/typist.ts";
import { withVm, type Vm } from "../../sandbox/qemu/vm.ts";
import { ORDINARY_MINI_PC, setDefaultVmTraits } from "../../sandbox/qemu/traits.ts";

setDefaultVmTraits(ORDINARY_MINI_PC);

const image = await getTestImage();
const directory = mkdtempSync(join(tmpdir(), "corium-console-"));
afterAll(() => rmSync(directory, { recursive: true, force: true }));

/** This timeout only catches hangs; a boot can take minutes next to other VMs. */
const BOOT_MS = 900_000;
/** The exit code of cctl for a refused certificate (docs/guides/use-cctl.md). */
const EXIT_UNAUTHORISED = 4;

async function install(vm: Vm): Promise<void> {
  const { console: screen } = vm;
  const key = createConsoleTypist(vm, BOOT_MS);
  // Neither a terminal's own cursor report nor a wrong disk name may do any harm.
  screen.send("\x1b[24;80R\r");
  const [list] = await key("i", /install Corium; disks in this machine:[^]*number of the disk to install on/);
  expect(list).toMatch(
    /67108864 bytes \(64 MiB\) .*serial small\n +cannot be used: [^]*67108864\s+bytes,\s+but\s+at\s+least\s+\d+\s+are/,
  );
  const number = /(\d+) +\S+ +6442450944 bytes \(6 GiB\) .*serial chosen\n +blank/.exec(list)?.[1];
  await key(number ?? "", /type: chosen\n/);
  await key("small", /the input does not match "chosen"\nnothing was changed/);
  await key("i", /number of the disk to install on/);
  await key(number ?? "", /type: chosen\n/);
  await key("chosen", /installation started/);
  await screen.expect(/reboot: Restarting system/, BOOT_MS);
}

async function reKey(vm: Vm): Promise<void> {
  const { console: screen } = vm;
  const key = createConsoleTypist(vm, BOOT_MS);
  await bootRescueMenu(vm, BOOT_MS);
  // The live system rightly reported this machine's late carrier and lease.
  expect(screen.text()).not.toMatch(/problem: (?!waiting for \w+ to come up|no cable|no DHCP lease)/);
  const [, name = ""] = await key("k", /type: (\S+)\n/);
  await key(`not-${name}`, /nothing was changed[^]*type a letter, then press Enter:/);
  await key("k", /type: (\S+)\n/);
  await key(
    name,
    /re-keyed: after a normal boot, every console shows a new claim code[^]*type a letter, then press Enter:/,
  );
  await key("f", /state on [^]*mounted,\s+already\s+checked\s+before[^]*q to go back:/);
  await key("q", /type a letter, then press Enter:/);
  await key("s", /type: (\S+)\n/);
  await Bun.sleep(PROMPT_READ_PAUSE_MS);
  screen.send(`${name}\r`);
}

test(
  "installs to the chosen disk; a re-key in the rescue menu switches the operator and changes nothing else",
  async () => {
    const first = await createTestCctlUser();
    const second = await createTestCctlUser();
    const disks: VmDiskOptions[] = [
      { serial: "small", path: createRawImage(join(directory, "small.raw"), 64) },
      { serial: "chosen", path: createRawImage(join(directory, "chosen.raw"), 6144), bootIndex: 0 },
    ];
    const media = [{ path: image.iso, bootIndex: 1 }];
    try {
      await withVm({ name: "console", memoryMiB: 1536, media, disks, forwards: [7443] }, async (vm) => {
        const { shell } = vm;
        await first.enroll(vm, "claimed", BOOT_MS);
        await vm.console.expect(/waiting: a document with an install section/, BOOT_MS, { fromStart: true });
        await install(vm);
        await reKey(vm);
        await second.enroll(vm, "claimed", BOOT_MS);
        // The order of these lines depends on whether the console starts before the bootstrap.
        for (const line of [/re-keyed from the rescue menu/, /waiting: a document with a role/])
          await vm.console.expect(line, BOOT_MS, { fromStart: true });
        await shell.waitReady(BOOT_MS);
        const journal = await shell.must("journalctl -b -o short-monotonic -u corium-rescue@ttyS0");
        expect(await shell.must("systemctl is-active corium-rescue@ttyS0 || true"), journal).toBe("inactive");
        expect(await second.must(["audit", "claimed"])).toContain("rescue re-key");
        expect((await first.cctl(["status", "claimed"])).exitCode).toBe(EXIT_UNAUTHORISED);
        expect(await shell.must("cat /etc/corium/config.yaml")).toBe("install:\n  disk:\n    serial: chosen");
        expect(await vm.writeCount("small")).toBe(0);
        // systemd starts this target when it cannot continue booting.
        vm.console.skip();
        await shell.must("systemctl --no-block start emergency.target");
        await vm.console.expect(/Corium rescue menu[^]*type a letter, then press Enter:/, BOOT_MS);
      });
    } finally {
      first.dispose();
      second.dispose();
    }
  },
  4 * BOOT_MS,
);
