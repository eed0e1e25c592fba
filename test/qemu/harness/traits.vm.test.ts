// budget: 900 s
/** Checks that a guest sees each trait of the VM harness. */
import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { QEMU_HOST_ADDRESS, type VmOptions } from "../../../sandbox/qemu/options.ts";
import { FUTURE_CLOCK, ORDINARY_MINI_PC } from "../../../sandbox/qemu/traits.ts";
import { type Vm, withVm } from "../../../sandbox/qemu/vm.ts";
import { startTestHttpServer } from "./http.ts";
import { getMiniGuest } from "./mini-guest.ts";

const BOOT_TIMEOUT_MS = 240_000;
setDefaultTimeout(2 * BOOT_TIMEOUT_MS);
const mini = await getMiniGuest();
const directory = mkdtempSync(join(tmpdir(), "corium-traits-"));
afterAll(() => rmSync(directory, { recursive: true }));

async function waitForGuest(vm: Vm): Promise<void> {
  await vm.console.expect(/mini guest ready/, BOOT_TIMEOUT_MS);
  await vm.shell.waitReady(BOOT_TIMEOUT_MS);
}

const withGuest = (options: VmOptions, use: (vm: Vm) => Promise<void>): Promise<void> =>
  withVm({ memoryMiB: 512, ...(options.pxe === undefined && { kernel: mini }), ...options }, async (vm) => {
    await waitForGuest(vm);
    await use(vm);
  });

/** The test decides when the guest prints this line. */
const LATE_CARRIER = { seconds: 1, after: /you said ready/ };

async function expectLateCarrier({ console, shell }: Vm): Promise<void> {
  expect(await shell.must("sleep 2; cat /sys/class/net/eth0/carrier")).toBe("0");
  console.send("ready\n");
  await shell.must(`until ping -c 1 -W 1 ${QEMU_HOST_ADDRESS}; do sleep 0.2; done`);
}

test("a second network is up at once, the carrier is late at every boot, and only a power loss resets the clock", () =>
  withGuest(
    { ...ORDINARY_MINI_PC, name: "traits-network", lateCarrier: LATE_CARRIER, hasSecondNetwork: true },
    async (vm) => {
      const lease = await vm.shell.must(`printf '#!/bin/sh\\necho $ip $router' >/run/hook; chmod +x /run/hook
      ip link set eth1 up; udhcpc -i eth1 -q -s /run/hook`);
      expect(lease).toContain("10.0.3.15 10.0.3.2");
      await expectLateCarrier(vm);
      expect(await vm.shell.must("date +%Y")).toBe("2010");
      expect(await vm.shell.must("nslookup -type=a 0.debian.pool.ntp.org 10.0.2.3")).toContain(
        `Address: ${QEMU_HOST_ADDRESS}`,
      );
      await vm.shell.must("date -s '2020-06-01 00:00' && hwclock -w");
      await vm.reset();
      await waitForGuest(vm);
      await expectLateCarrier(vm);
      expect(await vm.shell.must("date +%Y")).toBe("2020");
    },
  ));

test("firmware boots from the network although Linux gets its carrier late", async () => {
  const server = startTestHttpServer({ directory: dirname(mini.path) });
  const script = `#!ipxe\nkernel ${server.url}/vmlinuz ${mini.append}\ninitrd ${server.url}/initrd\nboot\n`;
  writeFileSync(join(directory, "boot.ipxe"), script);
  const options = { name: "traits-pxe", lateCarrier: LATE_CARRIER, pxe: { directory, file: "boot.ipxe" } };
  await withGuest(options, expectLateCarrier).finally(() => server.stop());
});

test("disks share a WWN, come late, fail and hang", () => {
  const twin = { bus: "scsi", sizeMiB: 16, wwn: "0x5000000000000001" } as const;
  const disks = [
    { ...twin, serial: "FIRST" },
    { ...twin, serial: "LATE", isLate: true },
    { serial: "VIRTIO", sizeMiB: 16 },
  ];
  return withGuest({ name: "traits-disks", disks }, async (vm) => {
    const { shell } = vm;
    const listWwns = (last: string): Promise<string> =>
      shell.must(`until [ -b /dev/${last} ]; do sleep 0.1; done; cat /sys/block/sd?/device/wwid`);
    const read = (disk: string): string => `dd if=/dev/${disk} of=/dev/null count=1 iflag=direct`;
    const write = (disk: string): string => `dd if=/dev/zero of=/dev/${disk} count=1 oflag=direct`;
    expect(await listWwns("sda")).toBe("naa.5000000000000001");
    await vm.plug("LATE");
    expect(await listWwns("sdb")).toBe("naa.5000000000000001\nnaa.5000000000000001");

    await shell.must(`${read("sda")} && ${read("vda")}`);
    await vm.breakDisk("FIRST", "failing");
    for (const command of [read("sda"), write("sda")])
      expect((await shell.run(command)).stderr).toContain("Input/output error");

    await vm.breakDisk("VIRTIO", "hanging");
    await shell.must(`${read("vda")} 2>/run/read & ${write("vda")} 2>/run/write &
      until grep -q 1 /sys/block/vda/inflight; do sleep 0.1; done; sleep 2; ${read("sdb")}`);
    // dd reports on stderr when it ends, whether it has failed or not.
    expect(await shell.must("cat /run/read /run/write; pidof dd | wc -w")).toBe("2");
  });
});

test("a machine has no screen and a clock in the future, and forgets its boot entries", async () => {
  const entry = "/sys/firmware/efi/efivars/Boot0077-8be4df61-93ca-11d2-aa0d-00e098032b8c";
  const mount = `mount -t efivarfs none ${dirname(entry)}`;
  const firmwareVars = join(directory, "vars.fd");
  const machine = { name: "traits-board", firmware: "ovmf", firmwareVars, clock: FUTURE_CLOCK } as const;
  await withGuest(machine, async ({ shell }) => {
    expect(await shell.must("date +%Y")).toBe(FUTURE_CLOCK.slice(0, 4));
    expect(await shell.must("cat /sys/bus/pci/devices/*/class")).not.toMatch(/^0x03/m);
    // This is a persistent, active boot entry named "x", with an empty device path.
    await shell.must(
      `${mount} && printf '\\7\\0\\0\\0\\1\\0\\0\\0\\4\\0x\\0\\0\\0\\177\\377\\4\\0' >/run/entry && cat /run/entry >${entry}`,
    );
  });
  for (const losesBootEntries of [false, true])
    await withGuest({ ...machine, losesBootEntries }, async ({ shell }) => {
      expect(await shell.must(`${mount} && if [ -e ${entry} ]; then echo kept; else echo lost; fi`)).toBe(
        losesBootEntries ? "lost" : "kept",
      );
    });
});
