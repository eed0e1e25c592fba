/** Checks the hardware report and the serial port of a BIOS machine that is in service. */
import { expect } from "bun:test";
import type { HardwareReport } from "../../../api/hardware.ts";
import type { TestCctlUser } from "../../../sandbox/qemu/node.ts";
import type { Vm } from "../../../sandbox/qemu/vm.ts";

const TIMEOUT_MS = 600_000;

interface Machine {
  readonly vm: Vm;
  readonly operator: TestCctlUser;
  readonly name: string;
}

/** Linux has no driver for QEMU's test device. */
export const HARDWARE_QEMU_ARGS: readonly string[] = ["-device", "pci-testdev"];

export async function checkHardwareReport({ vm, operator, name }: Machine): Promise<void> {
  const output = await operator.must(["status", name, "--hardware", "--output", "json"], TIMEOUT_MS);
  process.stdout.write(output);
  const report = JSON.parse(output) as HardwareReport;
  expect(report).toMatchObject({
    machine: { vendor: "QEMU" },
    firmware: { vendor: "SeaBIOS", date: await vm.shell.must("cat /sys/class/dmi/id/bios_date"), isUefi: false },
    cpu: { threads: 1 },
    memoryModules: [{ vendor: "QEMU" }],
    problems: [],
  });
  expect(report.failedFirmware).toBeArray();
  expect(report.interfaces?.map(({ driver }) => driver)).toContain("virtio_net");
  expect(report.disks?.map(({ serial }) => serial)).toContain("system");
  expect(report.devicesWithoutDriver?.map(({ id }) => id)).toContain("1b36:0005");
}

/**
 * Reboots once, after which the node has no serial console. The slot's arguments are written directly, because a trial
 * boot takes much longer and kernel-args.vm.test.ts covers it.
 */
export async function checkSerialPortIsLeftAlone({ vm }: Pick<Machine, "vm">): Promise<void> {
  const { console, shell } = vm;
  await shell.must(`mkdir /run/slot && mount /dev/vda3 /run/slot &&
    sed -i 's/^args=.*/args=console=tty0 norandmaps/' /run/slot/slot.env && umount /run/slot && sync`);
  await vm.pause();
  await vm.reset();
  // A receiver's binary messages contain Escape, which would open GRUB's menu.
  const receiver = setInterval(() => console.send("$GPGLL,4916.45,N,12311.12,W*31\u001b"), 250);
  try {
    await vm.resume();
    await shell.waitReady(TIMEOUT_MS);
    await shell.must("until systemctl -q is-active corium-apid; do sleep 3; done", TIMEOUT_MS);
    expect(await shell.must("cat /sys/class/tty/console/active")).not.toContain("ttyS0");
    expect(await shell.must("systemctl list-units --all --no-legend '*@ttyS0.service'")).toBe("");
    expect(await shell.must("grep ^0: /proc/tty/driver/serial")).toContain(" tx:0 ");
    const received = await shell.must("stty -F /dev/ttyS0 raw -echo && head -c 200 /dev/ttyS0");
    expect(received).toContain("$GPGLL,4916.45,N");
  } finally {
    clearInterval(receiver);
  }
}
