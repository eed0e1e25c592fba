// budget: 1500 s
/** Tests automatic recovery from exits and hangs, on a live system without a driver for its hardware watchdog. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { prepareDirectLiveBoot, getTestImage } from "./harness/image.ts";
import { startVm, type Vm } from "../../sandbox/qemu/vm.ts";

const SLOW_MS = 400_000;
const image = await getTestImage();
let vm: Vm;
const sh = (script: string): Promise<string> => vm.shell.must(script, SLOW_MS);

beforeAll(async () => {
  const boot = prepareDirectLiveBoot(image, { append: "module_blacklist=iTCO_wdt" });
  vm = await startVm({ name: "comes-back", memoryMiB: 1536, isRebootExit: true, ...boot });
  await vm.console.expect(/fingerprint/i, SLOW_MS);
  await vm.shell.waitReady(SLOW_MS);
}, 2 * SLOW_MS);
afterAll(() => vm.stop());

test(
  "the console keeps running while Ctrl+C is held",
  async () => {
    const pid = "systemctl show -P MainPID corium-console@ttyS0";
    const before = await sh(pid);
    vm.console.skip();
    vm.console.send(`${"\u0004\u001c\u001a\u0013\u0003".repeat(50)}p\r`);
    await vm.console.expect(/shut down the machine/, SLOW_MS);
    vm.console.send("q\r");
    expect(await sh(pid)).toBe(before);
  },
  SLOW_MS,
);

test(
  "Corium's services have no systemd start limit",
  async () => {
    const units = ["apid", "bootstrap", "reset", "arrays-detached", "console@ttyS0", "rescue@ttyS0", "overlay@wg0"];
    const limits = await sh(
      `systemctl show -P StartLimitIntervalUSec ${units.map((name) => `corium-${name}`).join(" ")}`,
    );
    expect(limits.split(/\s+/)).toEqual(units.map(() => "0"));
  },
  SLOW_MS,
);

test(
  "a unit that waits for a late overlay starts once the overlay is up",
  async () => {
    await sh(`set -e
systemctl set-environment CORIUM_WAIT=1
systemd-run --no-block -r -u waits -p Requires=corium-overlay@late.service -p After=corium-overlay@late.service true
until [ $(systemctl show -P NRestarts corium-overlay@late) -ge 2 ]; do sleep 1; done`);
    expect(await sh("systemctl show -P ActiveState waits")).toBe("inactive");
    await sh(`set -e
ip link add late type wireguard
ip address add 10.9.0.1/24 dev late
printf '[Match]\\nName=late\\n[Network]\\nAddress=10.9.0.1/24\\n' >/etc/systemd/network/50-corium-late.network
while [ -n "$(systemctl show -P Job waits)" ]; do sleep 1; done`);
    expect(await sh("systemctl show -P ActiveState waits")).toBe("active");
  },
  SLOW_MS,
);

test(
  "the software watchdog reboots a hung machine that has no hardware watchdog",
  async () => {
    expect(await sh("cd /sys/class/watchdog; ls; cat */identity */state")).toBe("watchdog0\nSoftware Watchdog\nactive");
    // Freezing PID 1 stops it from feeding the watchdog. SIGSTOP would not work, because PID 1 ignores it.
    await sh("cd /sys/fs/cgroup; mkdir hung; echo 1 >hung/cgroup.procs; echo 1 >hung/cgroup.freeze");
    await vm.console.expect(/softdog: Initiating system reboot/, SLOW_MS);
    await vm.waitExit(SLOW_MS);
  },
  SLOW_MS,
);
