// budget: 1500 s
/**
 * Chooses the boot menu's entry without graphics drivers and serial port. The root shell is on a serial port too, so only
 * the API can tell that the node is up.
 */
import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { connect } from "node:tls";
import type { VmOptions } from "../../sandbox/qemu/options.ts";
import { withVm } from "../../sandbox/qemu/vm.ts";
import { until } from "../../sandbox/until.ts";
import { getTestImage } from "./harness/image.ts";
import { createSystemDiskOverlay } from "./harness/installed.ts";

const BOOT_MS = 600_000;
setDefaultTimeout(BOOT_MS);
const ESCAPE = "\u001b";
/** GRUB moves to the last entry on Ctrl-E. */
const END = "\u0005";

const image = await getTestImage();
const directory = mkdtempSync(join(tmpdir(), "corium-basic-"));
afterAll(() => rmSync(directory, { recursive: true, force: true }));
const disk = await createSystemDiskOverlay(image, directory);

const acceptsTls = (port: number): Promise<boolean> =>
  new Promise((resolve) => {
    const socket = connect({ host: "127.0.0.1", port, rejectUnauthorized: false, timeout: 5000 });
    const end = (isUp: boolean) => (): void => {
      resolve(isUp);
      socket.destroy();
    };
    socket.on("secureConnect", end(true)).on("error", end(false)).on("timeout", end(false)).on("close", end(false));
  });

test.each<[string, Partial<VmOptions>]>([
  ["the ISO", { media: [{ path: image.iso }] }],
  ["an installed disk", { disks: [disk] }],
])("the last entry of %s starts the API, and writes nothing to the serial port", (_, source) =>
  withVm(
    { name: "basic-console", memoryMiB: 1024, hasScreen: true, shell: false, forwards: [7443], ...source },
    async (vm) => {
      // Escape opens the hidden menu of a disk, but restarts the visible one of the ISO.
      const keys = source.disks && setInterval(() => vm.console.send(ESCAPE), 200);
      await vm.console.expect(/without graphics drivers and serial port/, BOOT_MS).finally(() => clearInterval(keys));
      if (keys) await Bun.sleep(1000);
      vm.console.send(`${END}\r`);
      await until("the API", () => acceptsTls(vm.port(7443)), { limitMs: BOOT_MS, everyMs: 3000 });
      expect(vm.console.text()).not.toMatch(/phase:|fingerprint:|systemd/);
    },
  ),
);
