// budget: 2400 s
/** Boots a node in service with a hardware clock that is ten years ahead, on a site without NTP. */
import { afterAll, expect, test } from "bun:test";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { writeDiskImages } from "../../iso/build/release/disk-images.ts";
import { readBuiltImage } from "../../iso/build/release/files.ts";
import { createTestCctlUser } from "../../sandbox/qemu/node.ts";
import { findFreePort, type Vm, withVm } from "../../sandbox/qemu/vm.ts";
import { createQcow2Image, runHostTool } from "./harness/disk.ts";
import { getTestImage } from "./harness/image.ts";
import { markClockSynchronized } from "./harness/inside.ts";
import { createConsoleTypist } from "./harness/typist.ts";

const TIMEOUT_MS = 900_000;
const YEAR = new Date().getUTCFullYear();
const FUTURE = `${YEAR + 10}-06-01T00:00:00`;
/** timesyncd does this every minute. */
const SAVE_CLOCK = "touch /var/lib/systemd/timesync/clock && sync";

const operator = await createTestCctlUser();
afterAll(() => operator.dispose());
const path = (name: string): string => join(operator.directory, name);
writeDiskImages(readBuiltImage(dirname((await getTestImage()).iso)), path("corium"), operator.directory);

const document = { role: "single", api: { operatorCA: readFileSync(path("store/operator-ca.pem"), "utf8") } };
mkdirSync(path("seed"));
writeFileSync(path("seed/user-data"), `#cloud-config\ncorium: ${JSON.stringify(document)}\n`);
writeFileSync(path("seed/meta-data"), "local-hostname: n1\n");
await runHostTool(["xorriso", "-as", "mkisofs", "-V", "cidata", "-J", "-R", "-o", path("seed.iso"), path("seed")]);
const disk = await createQcow2Image(path("n1.qcow2"), { backing: path("corium.qcow2"), sizeMiB: 20 * 1024 });
const machine = {
  name: "clock",
  memoryMiB: 1536,
  isRestricted: true,
  forwards: [7443],
  hostPorts: { 7443: await findFreePort() },
  disks: [{ serial: "system", path: disk, format: "qcow2", bootIndex: 0 }],
  media: [{ path: path("seed.iso") }],
} as const;

const boot = (clock: string, work: (vm: Vm) => Promise<void>): Promise<void> =>
  withVm({ ...machine, clock }, async (vm) => {
    // Nothing may be sent to the shell's port earlier, because GRUB would read it.
    await vm.console.expect(/Linux version|fingerprint: /, TIMEOUT_MS);
    await vm.shell.waitReady(TIMEOUT_MS);
    await vm.shell.must("until systemctl is-active -q systemd-timesyncd; do sleep 1; done", TIMEOUT_MS);
    await work(vm);
    await vm.shell.must(SAVE_CLOCK, TIMEOUT_MS);
  });

test(
  "the first boot reaches service",
  () =>
    boot("utc", async (vm) => {
      await markClockSynchronized(vm.shell);
      await vm.shell.must("until [ -e /var/lib/corium/bootstrapped ]; do sleep 1; done", TIMEOUT_MS);
      const [, fingerprint = ""] = /fingerprint: (SHA256:\S{43})/.exec(vm.console.text()) ?? [];
      await operator.must(["trust", `127.0.0.1:${vm.port(7443)}`, "--fingerprint", fingerprint, "--name", "n1"]);
    }),
  TIMEOUT_MS,
);

test(
  "the console reports a clock in the future, cctl leads there, and its key corrects both clocks",
  () =>
    boot(FUTURE, async ({ console, shell }) => {
      const jobs = "until systemctl list-jobs | grep -q 'clock-wait.*running'; do sleep 1; done; systemctl list-jobs";
      expect(await shell.must(jobs, TIMEOUT_MS)).toMatch(/k0scontroller.service +start +waiting/);
      await console.expect(/s set time/, TIMEOUT_MS);
      expect(console.text()).toContain("problem: the clock has jumped ahead");
      expect((await operator.cctl(["time", "set", "n1", "--yes"])).stderr).toContain(
        "pressing s on the node's console",
      );
      const type = createConsoleTypist({ console }, TIMEOUT_MS);
      await type("s", /type the correct time[^]*go back/);
      await type(new Date().toISOString().slice(0, 19), /this will set the clock[^]*go back/);
      await type("n1", /the clock is now/);
      await shell.must("until grep -q verified /run/corium/clock-suspect; do sleep 1; done", TIMEOUT_MS);
      expect(await shell.must("cat /sys/class/rtc/rtc0/date")).toStartWith(`${YEAR}-`);
      expect(await shell.must("date -r /var/lib/systemd/timesync/clock +%Y")).toBe(`${YEAR}`);
      await shell.must("until systemctl is-active -q k0scontroller; do sleep 1; done", TIMEOUT_MS);
      expect(await shell.must("systemctl --failed --no-legend")).toBe("");
      expect(await operator.must(["events", "n1"])).toContain("the clock has jumped ahead");
    }),
  TIMEOUT_MS,
);

test(
  "a future time that nobody corrected does not survive a boot with a correct hardware clock",
  async () => {
    const readClock = "date +%Y; cat /run/corium/clock-suspect 2>/dev/null || true";
    await boot(FUTURE, async ({ shell }) => expect(await shell.must(readClock)).toStartWith(`${YEAR + 10}\nahead`));
    await boot("utc", async ({ shell }) => expect(await shell.must(readClock)).toBe(`${YEAR}`));
  },
  TIMEOUT_MS,
);
