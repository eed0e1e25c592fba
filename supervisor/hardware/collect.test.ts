import { expect, test } from "bun:test";
import type { SystemInformation } from "../../lib/core/hardware.ts";
import { type FakeHost, fakeHost, type FakeProgram } from "../../test/support/fake-host.ts";
import { collectHardwareReport } from "./collect.ts";

const LIBRARY: SystemInformation = {
  system: async () => ({ manufacturer: "", model: "Computer", version: "Not Specified", serial: "-" }),
  baseboard: async () => ({ manufacturer: "Acme", model: "$(reboot)", version: "1", serial: "B1" }),
  bios: async () => ({ vendor: "Acme", version: "2.1" }),
  cpu: async () => ({ brand: "pc-q35-7.2", physicalCores: Number.NaN, cores: 4 }),
  mem: async () => ({ total: 4096 }),
};

const UDEV_DATABASE = [
  "DEVPATH=/devices/pci0000:00/0000:00:00.0 PCI_CLASS=60000 PCI_ID=8086:29C0",
  "DEVPATH=/devices/pci0000:00/0000:00:01.0 PCI_CLASS=20000 PCI_ID=8086:125C DRIVER=igc",
  "DEVPATH=/devices/pci0000:00/0000:00:02.0 PCI_CLASS=20000 PCI_ID=10EC:8127 ID_VENDOR_FROM_DATABASE=Realtek",
  "DEVPATH=/devices/pci0000:00/0000:00:01.0/net/eno1 SUBSYSTEM=net ID_NET_DRIVER=igc",
  "DEVPATH=/devices/virtual/net/veth1 SUBSYSTEM=net",
  "DEVPATH=/devices/usb1/1-1/1-1:1.0 DEVTYPE=usb_interface PRODUCT=bda/b812/210 INTERFACE=255/255/255",
  "SUBSYSTEM=dmi MEMORY_DEVICE_0_SIZE=8192 MEMORY_DEVICE_0_VOLATILE_SIZE=8192 MEMORY_DEVICE_0_TYPE=DDR4 MEMORY_DEVICE_1_PRESENT=0",
]
  .map((record) => `E: ${record.replaceAll(" ", "\nE: ")}\n\n`)
  .join("");

const FIRMWARE_LOG = `r8169 0000:02:00.0: firmware: failed to load rtl_nic/a.fw (-2)
r8169 0000:02:00.0: Direct firmware load for rtl_nic/a.fw failed with error -2
ice 0000:03:00.0: firmware: failed to load ice.pkg (-2)
ice 0000:03:00.0: firmware: direct-loading firmware ice.pkg
`;
const FAILED_FIRMWARE = [{ device: "r8169 0000:02:00.0", file: "rtl_nic/a.fw" }];

const BLOCK_DEVICES = [
  { path: "/dev/sda", type: "disk", size: 512, serial: "S1" },
  { path: "/dev/loop0", type: "loop", size: 512 },
];

const createMachine = (programs: Readonly<Record<string, FakeProgram>> = {}): FakeHost =>
  fakeHost({
    files: {
      "/proc/cpuinfo": "model\t: 190\nmodel name\t: Intel(R) N100\n",
      "/sys/class/dmi/id/bios_date": "04/23/2024\n",
      "/sys/class/net/eno1/operstate": "down\n",
      "/sys/class/net/eno1/speed": "-1\n",
    },
    programs: {
      udevadm: () => UDEV_DATABASE,
      journalctl: () => `Linux version 6.12\n${FIRMWARE_LOG}`,
      lsblk: () => JSON.stringify({ blockdevices: BLOCK_DEVICES }),
      ...programs,
    },
  });

test("reports what the machine has, and none of the library's placeholders", async () => {
  expect(await collectHardwareReport(createMachine(), LIBRARY)).toEqual({
    machine: {},
    board: { vendor: "Acme", model: "$(reboot)", version: "1", serial: "B1" },
    firmware: { vendor: "Acme", version: "2.1", date: "04/23/2024", isUefi: false },
    cpu: { model: "Intel(R) N100", threads: 4 },
    memoryBytes: 4096,
    memoryModules: [{ sizeBytes: 8192, type: "DDR4" }],
    interfaces: [{ name: "eno1", driver: "igc", state: "down" }],
    disks: [{ path: "/dev/sda", sizeBytes: 512, serial: "S1" }],
    devicesWithoutDriver: [
      { bus: "pci", address: "0000:00:02.0", id: "10ec:8127", class: "020000", model: "Realtek" },
      { bus: "usb", address: "1-1:1.0", id: "0bda:b812", class: "255/255/255" },
    ],
    failedFirmware: FAILED_FIRMWARE,
    problems: [],
  });
});

test("a list whose tool fails is unknown, not empty", async () => {
  const broken: FakeProgram = () => ({ exitCode: 1, stderr: "Input/output error" });
  const machine = createMachine({ udevadm: broken, journalctl: broken, lsblk: broken });
  const { problems, ...fields } = await collectHardwareReport(machine, LIBRARY);
  expect(Object.keys(fields)).toEqual(["machine", "board", "firmware", "cpu", "memoryBytes"]);
  expect(problems.map((problem) => problem.includes("Input/output error"))).toEqual([true, true, true]);
});

test.each([
  ["", undefined],
  [FIRMWARE_LOG, FAILED_FIRMWARE],
])("a journal without the start of the boot is reported as incomplete (%#)", async (log, failures) => {
  const report = await collectHardwareReport(createMachine({ journalctl: () => log }), LIBRARY);
  expect(report.failedFirmware).toEqual(failures);
  expect(report.problems.join()).toContain("firmware failures may be missing");
});

test("a library call that hangs or throws costs only its own field", async () => {
  const library: SystemInformation = {
    ...LIBRARY,
    system: () => new Promise(() => undefined),
    baseboard: () => Promise.reject(new Error("no shell")),
  };
  const report = await collectHardwareReport(createMachine(), library, 1);
  expect(report.problems.slice(0, 2)).toEqual([
    "failed to read the machine: timed out after 0.001 s",
    "failed to read the board: Error: no shell",
  ]);
  expect(report.memoryBytes).toBe(4096);
});

test('names "RAID On" if it hides an NVMe disk', async () => {
  const host = createMachine();
  host.put("/sys/bus/pci/drivers/ahci/0000:00:17.0/remapped_nvme", "1\n");
  const { disks, problems } = await collectHardwareReport(host, LIBRARY);
  expect([disks?.length, problems]).toEqual([1, [expect.stringMatching(/1 NVMe disk is hidden .*"RAID On".*AHCI/)]]);
});
