/** Fakes mdadm on the simulated block layer. Superblocks are written and flushed one member at a time. */
import type { ExecResult } from "../../lib/core/ports.ts";
import type { FakeHost, FakeProgram } from "../support/fake-host.ts";
import type { SimulatedBlockLayer, FakeBlockDevice, FakeMdSuperblock, FakeBlockTools } from "./block-machine.ts";
import { flushDevice, MD_SUPERBLOCK_OFFSET_BYTES, readFakeMdSuperblock } from "./block-machine.ts";
import { failedExecResult, lastArgument, flushAtToolExit } from "./disk-tools.ts";

/** Starts the array with the members that are present. A lagging member is brought up to date, as in a resync. */
export function assembleFakeArray(
  machine: SimulatedBlockLayer,
  uuid: string,
  candidates: readonly FakeBlockDevice[],
): boolean {
  const members = candidates
    .filter((device) => readFakeMdSuperblock(device)?.uuid === uuid)
    .toSorted((a, b) => (readFakeMdSuperblock(a)?.role ?? 0) - (readFakeMdSuperblock(b)?.role ?? 0));
  if (members.length === 0) return false;
  const kernelName = `md${127 - machine.arrays.length}`;
  machine.arrays = [...machine.arrays, { kernelName, uuid, members }];
  const [first, ...others] = members.flatMap(({ disks }) => disks);
  if (first === undefined) return false;
  const isInside = (name: string): boolean => Number(name.split(":")[0]) > MD_SUPERBLOCK_OFFSET_BYTES;
  for (const other of others) {
    for (const name of new Set([...first.names(), ...other.names()].filter(isInside))) {
      const value = first.read(name) ?? null;
      if (other.read(name) !== value) other.write(name, { value });
    }
    other.flush();
  }
  return true;
}

function create(machine: SimulatedBlockLayer, argv: readonly string[], fake: FakeHost): string | Partial<ExecResult> {
  const option = (name: string): string => argv.find((word) => word.startsWith(`--${name}=`))?.split("=")[1] ?? "";
  const devices = Number(option("raid-devices"));
  const members = argv.slice(argv.indexOf("--run") + 1).map((path) => machine.find(path));
  for (const [role, device] of members.entries()) {
    if (device === undefined) return failedExecResult("mdadm: cannot open a member: No such file or directory");
    if (machine.isBusy(device))
      return failedExecResult(`mdadm: super1.x cannot open ${device.path}: Device or resource busy`);
    const value: FakeMdSuperblock = {
      uuid: option("uuid"),
      name: `any:${option("name")}`,
      level: `raid${option("level")}`,
      role,
      devices,
    };
    device.disks[0]?.write(`${device.base + MD_SUPERBLOCK_OFFSET_BYTES}:md`, { value });
    if (!fake.isTearing) flushDevice(device);
  }
  assembleFakeArray(
    machine,
    option("uuid"),
    members.flatMap((each) => each ?? []),
  );
  return "";
}

export function createFakeRaidTools(machine: SimulatedBlockLayer): FakeBlockTools {
  const mdadm: FakeProgram = ({ argv }, fake) => {
    const output = runMdadm(argv, fake);
    machine.publish(fake);
    return output;
  };
  function runMdadm(argv: readonly string[], fake: FakeHost): string | Partial<ExecResult> {
    const device = machine.find(lastArgument(argv));
    switch (argv[1]) {
      case "--create":
        return create(machine, argv, fake);
      case "--assemble": {
        const uuid = argv.find((word) => word.startsWith("--uuid="))?.slice("--uuid=".length) ?? "";
        const members = argv.slice(argv.indexOf("--run") + 1).flatMap((path) => machine.find(path) ?? []);
        const foreignMember = members.find((each) => readFakeMdSuperblock(each)?.uuid !== uuid);
        if (foreignMember !== undefined) return failedExecResult(`mdadm: ${foreignMember.path} has wrong uuid.`, 2);
        return assembleFakeArray(machine, uuid, members)
          ? ""
          : failedExecResult("mdadm: no devices found for the array");
      }
      case "--stop":
        machine.arrays = machine.arrays.filter(
          ({ kernelName }) => kernelName !== machine.find(lastArgument(argv))?.kernelName,
        );
        return "";
      case "--zero-superblock":
        if (device === undefined || readFakeMdSuperblock(device) === undefined)
          return failedExecResult("mdadm: Unrecognised md component device");
        device.disks[0]?.write(`${device.base + MD_SUPERBLOCK_OFFSET_BYTES}:md`, { value: null });
        flushAtToolExit(machine, device, fake);
        return "";
      case "--detail": {
        const array = machine.arrays.find(({ kernelName }) => `/dev/${kernelName}` === lastArgument(argv));
        const member = array?.members[0] === undefined ? undefined : readFakeMdSuperblock(array.members[0]);
        return member === undefined ? failedExecResult("mdadm: cannot open the array") : formatExport(member);
      }
      case "--examine": {
        const member = device === undefined ? undefined : readFakeMdSuperblock(device);
        if (member === undefined) return failedExecResult(`mdadm: No md superblock detected on ${lastArgument(argv)}.`);
        if (argv[2] === "--export") return formatExport(member);
        return `     Raid Level : raid1\n    Data Offset : 2048 sectors\n    Device Role : Active device ${member.role}\n`;
      }
      default:
        return failedExecResult(`mdadm: ${argv.join(" ")} is not known here`, 2);
    }
  }
  return { mdadm };
}

const formatExport = ({ uuid, name, level, devices }: FakeMdSuperblock): string =>
  `MD_LEVEL=${level}\nMD_DEVICES=${devices}\nMD_METADATA=1.2\nMD_UUID=${uuid}\nMD_NAME=${name}\n`;
