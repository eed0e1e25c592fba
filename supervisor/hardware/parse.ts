/** Parses udev's database and the kernel log for the hardware report. */
import type {
  HardwareDevice,
  HardwareFirmwareFailure,
  HardwareInterface,
  HardwareMemoryModule,
} from "../../api/hardware.ts";
import { parseKeyValueLines } from "../../disks/parse.ts";
import { dropPlaceholder } from "../../lib/core/hardware.ts";

/** The properties of one device. */
export type UdevDevice = ReadonlyMap<string, string>;

/** Parses `udevadm info --export-db`, in which the lines of properties start with `E:`. */
export const parseUdevDatabase = (stdout: string): readonly UdevDevice[] =>
  stdout.split("\n\n").map((record) => parseKeyValueLines(record.replace(/(^|\n)E: /g, "$1")));

const getKernelName = (device: UdevDevice): string => device.get("DEVPATH")?.split("/").at(-1) ?? "";

const describeModel = (device: UdevDevice): string | undefined =>
  dropPlaceholder(["ID_VENDOR_FROM_DATABASE", "ID_MODEL_FROM_DATABASE"].map((key) => device.get(key)).join(" "));

export const listPhysicalInterfaces = (devices: readonly UdevDevice[]): readonly HardwareInterface[] =>
  devices
    .filter((device) => device.get("SUBSYSTEM") === "net" && !device.get("DEVPATH")?.startsWith("/devices/virtual/"))
    .map((device) => ({
      name: getKernelName(device),
      driver: device.get("ID_NET_DRIVER"),
      model: describeModel(device),
    }));

/** Returns undefined if the firmware lists no module, because every machine has some memory. */
export function listMemoryModules(devices: readonly UdevDevice[]): readonly HardwareMemoryModule[] | undefined {
  const dmi = devices.find((device) => device.get("SUBSYSTEM") === "dmi");
  const modules = [...(dmi ?? [])].flatMap(([key, size]) => {
    const prefix = /^(MEMORY_DEVICE_\d+_)SIZE$/.exec(key)?.[1];
    if (prefix === undefined || !(Number(size) > 0)) return [];
    const [slot, type, vendor, model] = ["LOCATOR", "TYPE", "MANUFACTURER", "PART_NUMBER"].map((name) =>
      dropPlaceholder(dmi?.get(prefix + name)),
    );
    return [{ slot, sizeBytes: Number(size), type, vendor, model }];
  });
  return modules.length > 0 ? modules : undefined;
}

/**
 * These PCI classes work without a driver, and a server has hundreds of such devices: memory controllers, bridges,
 * system peripherals other than SD hosts, performance counters and instrumentation.
 */
const CHIPSET_CLASS = /^(?:05|06|08(?!05)|1101|13)/;

export const listDevicesWithoutDriver = (devices: readonly UdevDevice[]): readonly HardwareDevice[] =>
  devices.flatMap((device): HardwareDevice[] => {
    if (device.has("DRIVER")) return [];
    const identity = { address: getKernelName(device), model: describeModel(device) };
    // USB drivers bind to a device's interfaces. The kernel writes their IDs, and PCI classes, without leading zeros.
    if (device.get("DEVTYPE") === "usb_interface") {
      const ids = device.get("PRODUCT")?.split("/", 2);
      return [
        {
          bus: "usb",
          ...identity,
          id: ids?.map((id) => id.padStart(4, "0")).join(":"),
          class: device.get("INTERFACE"),
        },
      ];
    }
    const classCode = device.get("PCI_CLASS")?.padStart(6, "0");
    if (classCode === undefined || CHIPSET_CLASS.test(classCode)) return [];
    const className = device.get("ID_PCI_SUBCLASS_FROM_DATABASE") ?? classCode;
    return [{ bus: "pci", ...identity, id: device.get("PCI_ID")?.toLowerCase(), class: className }];
  });

/** Debian's kernel logs the messages that start with `firmware:`, in addition to the upstream one. */
const FIRMWARE_MESSAGE =
  /^(.+?): (?:firmware: failed to load|Direct firmware load for|(firmware: direct-loading firmware)) (\S+)/gm;

/** Lists each failure once, and leaves out a file that the same device loaded at a later attempt. */
export function parseFirmwareFailures(kernelLog: string): readonly HardwareFirmwareFailure[] {
  const failures = new Map<string, HardwareFirmwareFailure>();
  for (const [, device = "", loaded, file = ""] of kernelLog.matchAll(FIRMWARE_MESSAGE)) {
    if (loaded === undefined) failures.set(`${device} ${file}`, { device, file });
    else failures.delete(`${device} ${file}`);
  }
  return [...failures.values()];
}
