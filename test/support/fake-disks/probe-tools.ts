/** Fakes the programs that report on disks. */
import type { FakeProgram } from "../fake-host.ts";
import type { SimulatedBlockLayer } from "./block-layer.ts";
import { createDeviceTool, failWith, optionOf } from "./command.ts";
import { FakeBlockDevice, type FakeSignature } from "./device.ts";
import { formatMdUuidAsGuid, publishDevices } from "./publish.ts";

/** Lists the signatures on a device, as wipefs does. */
export function listSignatures(machine: SimulatedBlockLayer, device: FakeBlockDevice) {
  const found: (FakeSignature & { readonly offset: string })[] = [];
  const add = (type: string, offset: string, { uuid, label }: Omit<FakeSignature, "type"> = {}) =>
    found.push({ type, offset, uuid, label });
  const [{ md, filesystem }, luks] = [device, machine.luksHeaders.get(device.path)];
  if (device.read("pmbr") === true) add("PMBR", "0x1fe");
  if (typeof device.read("table") === "object") add("gpt", "0x200");
  if (typeof device.read("backup-table") === "object") add("gpt", "0x1ffffe00");
  if (md) add("linux_raid_member", "0x1000", { uuid: formatMdUuidAsGuid(md.uuid), label: md.name });
  if (luks) for (const offset of ["0x0", "0x4000"]) add("crypto_LUKS", offset, luks);
  if (filesystem) add(filesystem.type, "0x438", filesystem);
  return found;
}

function lsblk(machine: SimulatedBlockLayer): string {
  const all = machine.devices();
  const describe = (device: FakeBlockDevice): unknown => ({
    path: device.path,
    kname: device.kernelName,
    type: device.type,
    size: device.sizeBytes,
    mountpoints: machine.mounts.filter((mount) => mount.device.path === device.path).map(({ point }) => point),
    partn: device.type === "part" ? Number(device.kernelName.slice("sda".length)) : undefined,
    partuuid: device.partition?.uuid,
    partlabel: device.partition?.name,
    children: machine.childrenOf(device, all).map(describe),
    ...(device.type === "disk" && { ...VIRTIO_DISK, serial: device.disks[0]?.serial }),
  });
  return JSON.stringify({ blockdevices: machine.wholeDisks().map(describe) });
}

const VIRTIO_DISK = { "log-sec": 512, "phy-sec": 512, subsystems: "block:virtio:pci" };

export const createProbeTools = (machine: SimulatedBlockLayer): Record<string, FakeProgram> => ({
  udevadm: ({ argv }, fake) => {
    if (argv[1] !== "info") return (publishDevices(machine, fake), "");
    const serial = machine.find(optionOf(argv, "--name"))?.disks[0]?.serial;
    if (serial === undefined) return failWith("device not found");
    return `DEVLINKS=/dev/disk/by-id/virtio-${serial}\nID_SERIAL_SHORT=${serial}\n`;
  },
  lsblk: ({ argv }) =>
    argv.includes("PKNAME") ? `${machine.find(argv.at(-1))?.parents[0]?.kernelName ?? ""}\n` : lsblk(machine),
  blkid: createDeviceTool(machine, (named, { argv }) => {
    const offset = optionOf(argv, "-O");
    const device = offset === undefined ? named : new FakeBlockDevice("", "part", [named], Number(offset));
    const found = listSignatures(machine, device).find(({ type }) => type !== "PMBR" && type !== "gpt");
    const guid = device.table?.guid;
    const fields = { UUID: found?.uuid, LABEL: found?.label, TYPE: found?.type, PTUUID: guid, PTTYPE: guid && "gpt" };
    const lines = Object.entries(fields).map(([name, value]) => (value === undefined ? "" : `${name}=${value}\n`));
    return lines.join("") || { exitCode: 2 };
  }),
  // --flushbufs writes pages to the disk but does not tell the disk to flush (block/ioctl.c, blkdev_flushbuf).
  blockdev: createDeviceTool(machine, ({ sizeBytes }, { argv }) => (argv[1] === "--getsize64" ? `${sizeBytes}\n` : "")),
  findmnt: () => {
    const filesystems = machine.mounts.map(({ device: { path, filesystem }, point }) => {
      return { target: point, source: path, fstype: filesystem?.type, uuid: filesystem?.uuid };
    });
    return JSON.stringify({ filesystems });
  },
});
