/** Fakes the programs that create, label and wipe filesystems. They flush their writes, as strace shows. */
import type { FakeProgram } from "../fake-host.ts";
import type { SimulatedBlockLayer } from "./block-layer.ts";
import { createDeviceTool, failWith, flushAtExit, optionOf } from "./command.ts";
import { listSignatures } from "./probe-tools.ts";
import { publishDevices } from "./publish.ts";

export function createFormatTools(machine: SimulatedBlockLayer): Record<string, FakeProgram> {
  const mkfs = (type: string, uuidOption: string, labelOption: string): FakeProgram =>
    createDeviceTool(machine, (device, { argv }, fake) => {
      if (machine.isBusy(device)) return failWith(`${device.path} is in use`);
      if (device.readFile("precious") !== undefined)
        machine.violations.push(`${device.path}: made a filesystem over one that had data in it`);
      machine.clearSignatures(device);
      device.makeFilesystem({ type, uuid: optionOf(argv, uuidOption), label: optionOf(argv, labelOption) });
      return flushAtExit(machine, device, fake);
    });
  const relabel = createDeviceTool(machine, (device, { argv }, fake) => {
    if (device.filesystem === undefined) return failWith("Bad magic number in super-block");
    device.write("super", { value: { ...device.filesystem, label: optionOf(argv, "-L") ?? argv.at(-1) } });
    return flushAtExit(machine, device, fake);
  });
  return {
    "mkfs.ext4": mkfs("ext4", "-U", "-L"),
    "mkfs.xfs": mkfs("xfs", "uuid", "-L"),
    "mkfs.vfat": mkfs("vfat", "-i", "-n"),
    tune2fs: relabel,
    xfs_admin: relabel,
    e2label: relabel,
    wipefs: createDeviceTool(machine, (device, { argv }, fake) => {
      if (argv.includes("-J")) return JSON.stringify({ signatures: listSignatures(machine, device) });
      if (machine.isBusy(device)) return failWith(`wipefs: error: ${device.path}: Device or resource busy`);
      machine.clearSignatures(device);
      machine.rereadTable(device);
      publishDevices(machine, fake);
      return flushAtExit(machine, device, fake);
    }),
  };
}
