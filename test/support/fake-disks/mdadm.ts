/** Fakes mdadm. Superblocks are written and flushed one member at a time. */
import type { FakeHost, FakeProgram } from "../fake-host.ts";
import type { SimulatedBlockLayer } from "./block-layer.ts";
import { failWith, flushAtExit, optionOf } from "./command.ts";
import type { FakeMdSuperblock } from "./device.ts";
import { publishDevices } from "./publish.ts";

const formatExport = ({ uuid, name, level, devices }: FakeMdSuperblock): string =>
  `MD_LEVEL=${level}\nMD_DEVICES=${devices}\nMD_METADATA=1.2\nMD_UUID=${uuid}\nMD_NAME=${name}\n`;

const formatExamine = ({ role, hasRunAlone }: FakeMdSuperblock): string => `     Raid Level : raid1
    Data Offset : 2048 sectors
    Device Role : Active device ${role}
    Array State : ${hasRunAlone ? "A." : "AA"} ('A' == active, '.' == missing, 'R' == replacing)
`;

function createOrAssemble(machine: SimulatedBlockLayer, argv: readonly string[], fake: FakeHost) {
  const [uuid = "", name, level, count] = ["--uuid", "--name", "--level", "--raid-devices"].map((key) =>
    optionOf(argv, key),
  );
  const named = argv.slice(argv.indexOf("--run") + 1).map((path) => machine.find(path));
  for (const [role, device] of argv[1] === "--create" ? named.entries() : []) {
    if (device === undefined) return failWith("mdadm: cannot open a member: No such file or directory");
    if (machine.isBusy(device)) return failWith(`mdadm: super1.x cannot open ${device.path}: Device or resource busy`);
    device.write("md", { value: { uuid, name: `any:${name}`, level: `raid${level}`, role, devices: Number(count) } });
    if (!fake.isTearing) device.flush();
  }
  const members = named.filter((each) => each !== undefined);
  const foreign = members.find(({ md }) => md?.uuid !== uuid);
  if (foreign !== undefined) return failWith(`mdadm: ${foreign.path} has wrong uuid.`, 2);
  return machine.assemble(uuid, members) ? "" : failWith("mdadm: no devices found for the array");
}

function runOnMember(machine: SimulatedBlockLayer, argv: readonly string[], fake: FakeHost) {
  const device = machine.find(argv.at(-1));
  if (device?.md === undefined) return failWith(`mdadm: No md superblock detected on ${argv.at(-1)}.`);
  if (argv[1] === "--examine") return (argv[2] === "--export" ? formatExport : formatExamine)(device.md);
  device.erase("md");
  return flushAtExit(machine, device, fake);
}

function runOnArray(machine: SimulatedBlockLayer, argv: readonly string[]) {
  const [path = "", memberPath] = argv.filter((word) => word.startsWith("/dev/"));
  const [device, member] = [machine.find(path), machine.find(memberPath)];
  const array = machine.arrays.find((each) => each.device === device);
  if (argv[1] === "--stop" && array?.mapping) return failWith(`mdadm: Cannot get exclusive access to ${path}`);
  if (argv[1] === "--stop") return ((machine.arrays = machine.arrays.filter((each) => each !== array)), "");
  const superblock = device?.parents[0]?.md;
  if (array === undefined || superblock === undefined) return failWith(`mdadm: cannot open ${path}`);
  const names = [...array.members.keys()];
  if (argv[1] === "--detail") {
    const lines = names.map((name, role) => `MD_DEVICE_${name}_ROLE=${role}\nMD_DEVICE_${name}_DEV=/dev/${name}\n`);
    return formatExport(superblock) + lines.join("");
  }
  // Like mdadm 4.4, refuse a long device name for an array that is being modified.
  if (path !== array.device.path)
    return failWith(`mdadm: Value "${path}" cannot be set as devname. Reason: Too long or empty.`);
  if (argv[1] === "--readwrite") array.isAutoReadOnly = false;
  else if (argv.includes("--remove")) {
    for (const name of names)
      if (argv.includes("detached") && !machine.find(`/dev/${name}`)) array.members.delete(name);
  } else if (member !== undefined && /^--(re-)?add$/.test(argv[2] ?? "")) {
    member.write("md", { value: { ...superblock, role: names.length } });
    member.flush();
    array.members.set(member.kernelName, "spare");
  } else return failWith(`mdadm: the fake does not support ${argv.join(" ")}`, 2);
  return "";
}

export const createMdadm =
  (machine: SimulatedBlockLayer): FakeProgram =>
  ({ argv }, fake) => {
    const [, mode] = argv;
    if (mode === "--examine" || mode === "--zero-superblock") return runOnMember(machine, argv, fake);
    const output = (mode === "--create" || mode === "--assemble" ? createOrAssemble : runOnArray)(machine, argv, fake);
    if (mode !== "--detail") publishDevices(machine, fake);
    return output;
  };
