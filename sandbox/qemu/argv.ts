/** Builds the QEMU command line for a VM, without I/O. */
import { ARCHITECTURES } from "../../lib/core/architecture.ts";
import { QEMU_BOARDS } from "./boards.ts";
import type { VmDiskOptions, MultiDiskWriteLog, VmOptions } from "./options.ts";

export interface QemuHostPathsAndAccel {
  readonly accel: "tcg" | "kvm";
  /** The directory for QEMU's sockets. */
  readonly directory: string;
  /** The path of the log file for ttyS0. */
  readonly consoleLog: string;
  readonly firmwareCode?: string;
  readonly firmwareVars?: string;
  readonly tpmSocket?: string;
  /** Image path of each disk, in order. */
  readonly diskPaths: readonly string[];
  /** Maps each forwarded guest port to its host port. */
  readonly ports: ReadonlyMap<number, number>;
}

/** The multicast group of the private LANs between VMs. Each LAN uses its own UDP port. */
export const LAN_MULTICAST_GROUP = "230.7.7.7";

/** Escapes a QEMU option value: a comma ends the value unless it is doubled. */
const quote = (value: string): string => value.replaceAll(",", ",,");

export const qemuDiskDeviceId = (index: number): string => `disk${index}`;

/**
 * Turns off two disk features that QEMU 7.2 cannot log correctly. A merged request can have more parts than one system
 * call accepts, which gives the guest an error and leaves a hole in the log. A write-zeroes request is logged in two
 * parts, and other requests can land between them.
 */
const WRITE_LOG_PROPERTIES = { "request-merging": false, "write-zeroes": false };

/**
 * Returns a disk's QEMU device properties. `device_add` takes the same properties when an unplugged disk is plugged in
 * again.
 */
export function buildDiskDeviceProperties(
  disk: VmDiskOptions,
  index: number,
): Readonly<Record<string, string | number | boolean>> {
  const id = qemuDiskDeviceId(index);
  const sector = disk.sectorBytes ?? 512;
  const common = {
    id,
    drive: disk.writeLog === undefined ? `img${index}` : `log${index}`,
    serial: disk.serial,
    logical_block_size: sector,
    physical_block_size: sector,
    ...(disk.bootIndex === undefined ? {} : { bootindex: disk.bootIndex }),
  };
  const port = disk.isPullable === true ? { bus: `port${index}` } : {};
  switch (disk.bus ?? "virtio") {
    case "virtio":
      return {
        driver: "virtio-blk-pci",
        ...common,
        ...port,
        ...(disk.writeLog === undefined ? {} : WRITE_LOG_PROPERTIES),
      };
    case "nvme":
      return { driver: "nvme", ...common, ...port };
    case "scsi":
      return { driver: "scsi-hd", ...common, bus: "scsi0.0", ...(disk.wwn === undefined ? {} : { wwn: disk.wwn }) };
  }
}

const deviceArgument = (properties: Readonly<Record<string, string | number | boolean>>): string => {
  const { driver, ...others } = properties;
  const rest = Object.entries(others).map(
    ([key, value]) => `${key}=${typeof value === "boolean" ? (value ? "on" : "off") : quote(String(value))}`,
  );
  return [String(driver), ...rest].join(",");
};

/** Returns the arguments for the image that all disks share, and for the block node that logs writes to it. */
function sharedLogArguments(shared: MultiDiskWriteLog): string[] {
  return [
    `driver=file,filename=${quote(shared.path)},node-name=sharedfile,discard=unmap`,
    `driver=${shared.format ?? "raw"},file=sharedfile,node-name=sharedimg,discard=unmap`,
    `driver=file,filename=${quote(shared.log)},node-name=sharedlogfile`,
    "driver=blklogwrites,node-name=shared,file=sharedimg,log=sharedlogfile,log-sector-size=512,discard=unmap",
  ].flatMap((node) => ["-blockdev", node]);
}

function slicedDisks(disks: readonly VmDiskOptions[]): string[] {
  let offsetMiB = 0;
  return disks.flatMap((disk, index) => {
    const [offset, size] = [offsetMiB, disk.sizeMiB ?? 0].map((mib) => mib * 1024 * 1024);
    offsetMiB += disk.sizeMiB ?? 0;
    return [
      "-blockdev",
      `driver=raw,node-name=img${index},file=shared,offset=${offset},size=${size},discard=unmap`,
      "-device",
      // All disks write to one block node, so QEMU refuses the second disk without share-rw.
      deviceArgument({ ...buildDiskDeviceProperties(disk, index), ...WRITE_LOG_PROPERTIES, "share-rw": true }),
    ];
  });
}

function diskArguments(disk: VmDiskOptions, index: number, path: string): string[] {
  const argv: string[] = [];
  const isPci = (disk.bus ?? "virtio") !== "scsi";
  if (disk.isPullable === true && isPci)
    argv.push("-device", `pcie-root-port,id=port${index},chassis=${index + 1},slot=${index + 1}`);
  // Unlike -drive, a -blockdev node survives device_del, so the same disk can be plugged in again.
  const readOnly = disk.isReadOnly === true ? ",read-only=on" : "";
  const format = disk.format ?? "raw";
  argv.push("-blockdev", `driver=file,filename=${quote(path)},node-name=file${index},discard=unmap${readOnly}`);
  argv.push("-blockdev", `driver=${format},file=file${index},node-name=img${index},discard=unmap${readOnly}`);
  if (disk.writeLog !== undefined) {
    argv.push("-blockdev", `driver=file,filename=${quote(disk.writeLog)},node-name=logfile${index}`);
    // Without discard=unmap here discards do not reach the log.
    argv.push(
      "-blockdev",
      `driver=blklogwrites,node-name=log${index},file=img${index},log=logfile${index},log-sector-size=512,discard=unmap`,
    );
  }
  if (disk.isLate !== true) argv.push("-device", deviceArgument(buildDiskDeviceProperties(disk, index)));
  return argv;
}

function networkArguments(options: VmOptions, resources: QemuHostPathsAndAccel): string[] {
  const user = ["user", "id=net0"];
  for (const [guest, host] of resources.ports) user.push(`hostfwd=tcp:127.0.0.1:${host}-:${guest}`);
  if (options.isRestricted === true) user.push("restrict=on");
  if (options.pxe !== undefined) {
    if (options.pxe.directory !== undefined) user.push(`tftp=${quote(options.pxe.directory)}`);
    user.push(`bootfile=${quote(options.pxe.file)}`);
  }
  const nic = ["virtio-net-pci", "netdev=net0", "id=nic0", `mac=${options.mac ?? "52:54:00:12:34:56"}`];
  // Without a boot index, OVMF tries the network before the timeout for an empty disk has elapsed.
  const { tap } = options;
  if (tap !== undefined) nic.push("bootindex=0", ...(tap.hasIpxeRom ? [] : ["romfile="]));
  else nic.push(options.pxe === undefined ? "romfile=" : "bootindex=9");
  const backend = tap === undefined ? user.join(",") : `tap,id=net0,ifname=${tap.name},script=no,downscript=no`;
  const argv = ["-netdev", backend, "-device", nic.join(",")];
  if (options.capture !== undefined)
    argv.push("-object", `filter-dump,id=dump0,netdev=net0,file=${quote(options.capture)}`);
  if (options.lan !== undefined)
    argv.push(
      "-netdev",
      `socket,id=lan,mcast=${LAN_MULTICAST_GROUP}:${options.lan.port},localaddr=127.0.0.1`,
      "-device",
      `virtio-net-pci,netdev=lan,id=nic1,romfile=,mac=${options.lan.mac}`,
    );
  for (const [index, mac] of (options.extraNicMacs ?? []).entries()) {
    argv.push("-netdev", `hubport,id=hub${index},hubid=0`);
    argv.push("-device", `virtio-net-pci,netdev=hub${index},id=card${index},romfile=,mac=${mac}`);
  }
  if (options.hasSecondNetwork === true) {
    argv.push("-netdev", "user,id=second,net=10.0.3.0/24,ipv6=off");
    argv.push("-device", "virtio-net-pci,netdev=second,id=second-nic,romfile=,mac=52:54:00:00:03:01");
  }
  if (options.hasBmc === true) {
    // A restricted network announces no gateway.
    argv.push("-netdev", "user,id=bmc,net=169.254.1.0/24,ipv6=off,restrict=on");
    argv.push("-device", "qemu-xhci,id=bmc-usb", "-device", "usb-net,bus=bmc-usb.0,netdev=bmc,mac=52:54:00:00:0b:01");
  }
  return argv;
}

export function buildQemuArgv(options: VmOptions, resources: QemuHostPathsAndAccel): string[] {
  const at = (file: string): string => quote(`${resources.directory}/${file}`);
  const { architecture = "amd64" } = options;
  const board = QEMU_BOARDS[architecture];
  const argv = [`qemu-system-${ARCHITECTURES[architecture].machine}`, "-name", quote(options.name)];
  argv.push("-machine", board.machineType, "-accel", resources.accel === "tcg" ? "tcg,thread=multi" : "kvm");
  argv.push("-cpu", options.cpuModel ?? (resources.accel === "tcg" ? board.emulatedCpu : "host"));
  argv.push("-smp", String(options.cpus ?? 1), "-m", String(options.memoryMiB ?? 1024));
  argv.push(
    "-nodefaults",
    "-no-user-config",
    "-display",
    "none",
    "-vga",
    options.hasScreen === true ? "std" : "none",
    "-S",
  );
  argv.push("-device", "virtio-rng-pci", "-rtc", `base=${options.clock ?? "utc"},clock=host`);
  argv.push("-qmp", `unix:${at("qmp")},server=on,wait=off`);
  argv.push("-chardev", `socket,id=tty0,path=${at("tty0")},server=on,wait=off,logfile=${quote(resources.consoleLog)}`);
  const hasConsole = options.hasSerialConsole !== false;
  if (hasConsole) argv.push("-serial", "chardev:tty0");
  if (options.shell !== false) {
    argv.push("-chardev", `socket,id=tty1,path=${at("tty1")},server=on,wait=off`);
    argv.push(...board.attachSecondSerialPort("tty1", hasConsole));
  }
  if (options.canWatchdogReset === true) argv.push(...board.watchdog);
  if (options.hasSecureBoot === true) argv.push(...board.secureBoot);
  if (options.isRebootExit === true) argv.push("-no-reboot");
  if (resources.firmwareCode !== undefined && resources.firmwareVars !== undefined)
    argv.push(
      "-drive",
      `if=pflash,unit=0,format=raw,readonly=on,file=${quote(resources.firmwareCode)}`,
      "-drive",
      `if=pflash,unit=1,format=raw,file=${quote(resources.firmwareVars)}`,
    );
  if (options.kernel !== undefined) {
    argv.push("-kernel", options.kernel.path, "-append", options.kernel.append);
    if (options.kernel.initrd !== undefined) argv.push("-initrd", options.kernel.initrd);
  }
  // With direct kernel boot, the kernel takes the first boot index, so the disks get none.
  const disks = (options.disks ?? []).map(({ bootIndex, ...disk }) =>
    options.kernel !== undefined || bootIndex === undefined ? disk : { ...disk, bootIndex },
  );
  if (disks.some((disk) => disk.bus === "scsi")) argv.push("-device", "virtio-scsi-pci,id=scsi0");
  if (options.sharedLog === undefined)
    disks.forEach((disk, index) => {
      argv.push(...diskArguments(disk, index, resources.diskPaths[index] ?? ""));
    });
  else argv.push(...sharedLogArguments(options.sharedLog), ...slicedDisks(disks));
  const media = options.media ?? [];
  if (media.some((medium) => medium.as === "usb")) argv.push("-device", "qemu-xhci,id=usb0");
  media.forEach((medium, index) => {
    const boot = medium.bootIndex === undefined ? "" : `,bootindex=${medium.bootIndex}`;
    const drive = `if=none,id=medium${index},format=raw,readonly=on,file=${quote(medium.path)}`;
    if (medium.as === "usb")
      argv.push("-drive", drive, "-device", `usb-storage,bus=usb0.0,removable=on,drive=medium${index}${boot}`);
    else argv.push("-drive", `${drive},media=cdrom`, ...board.attachCdDrive(index, `drive=medium${index}${boot}`));
  });
  if (resources.tpmSocket !== undefined)
    argv.push(
      "-chardev",
      `socket,id=tpm0,path=${quote(resources.tpmSocket)}`,
      "-tpmdev",
      "emulator,id=tpm0,chardev=tpm0",
      "-device",
      `${board.tpmDevice},tpmdev=tpm0`,
    );
  argv.push(...networkArguments(options, resources));
  for (const text of options.oemStrings ?? []) argv.push("-smbios", `type=11,value=${quote(text)}`);
  argv.push(...(options.extraArgs ?? []));
  return argv;
}
