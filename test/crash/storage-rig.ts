/** Data disks of a machine in memory, and what systemd does with them. */
import { appError } from "../../lib/core/app-error.ts";
import { err, ok } from "../../lib/core/result.ts";
import type { FakeHost } from "../support/fake-host.ts";
import { type BlockMachine, filesOf, isWhole, superOf, write } from "./block-machine.ts";
import { assemble } from "./raid-tools.ts";
import { VolatileDisk } from "./volatile-disk.ts";

const MIB = 1024 ** 2;

/** A, B and D hold data, C is blank; BYSTANDER holds data and BLANK none. */
export function disksOf(): readonly VolatileDisk[] {
  const disk = (serial: string, areas: Readonly<Record<string, unknown>> = {}): VolatileDisk => {
    const made = new VolatileDisk(serial, 512 * MIB);
    for (const [name, value] of Object.entries(areas)) made.put(name, value);
    return made;
  };
  const table = (name: string) => ({
    guid: "99999999-0000-4000-8000-000000000001",
    partitions: [
      {
        number: 1,
        startBytes: MIB,
        sizeBytes: 500 * MIB,
        type: "linux",
        uuid: "99999999-0000-4000-8000-000000000002",
        name,
      },
    ],
  });
  const old = (uuid: string) => ({ type: "ext4", run: -1, uuid, label: "OLD" });
  const partitioned = {
    "0:pmbr": true,
    "0:table": table("old"),
    "end:table": table("old"),
    [`${MIB}:super`]: old("a"),
    [`${MIB}:body`]: -1,
  };
  const member = {
    uuid: "aaaaaaaa:bbbbbbbb:cccccccc:dddddddd",
    name: "other:old",
    level: "raid1",
    role: 0,
    devices: 2,
  };
  return [
    disk("A", partitioned),
    disk("B", { "4096:md": member }),
    disk("C"),
    disk("D", { "0:super": old("d"), "0:body": -1 }),
    disk("BYSTANDER", { "0:super": old("e"), "0:body": -1 }),
    disk("BLANK"),
  ];
}

/** UUIDs and runs of mkfs by order of appearance: chosen anew in each try, yet the same everywhere. */
export function inOrder(text: string): string {
  const names = new Map<string, string>();
  const uuid = /[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}|[0-9a-f]{8}(?::[0-9a-f]{8}){3}/g;
  return text
    .replaceAll("\\\\x2d", "-")
    .replace(/"run": \d+/g, '"run": 0')
    .replace(uuid, (found) => {
      const key = found.replace(/[-:]/g, "");
      names.set(key, names.get(key) ?? `uuid ${names.size + 1}`);
      return names.get(key) ?? "";
    });
}

/** systemd starts a mount; whoever waits for it puts data there at once. */
export function mountUnit(machine: BlockMachine, unit: string, fake: FakeHost) {
  const text = fake.text(`/etc/systemd/system/${unit}`) ?? "";
  const setting = (name: string): string => new RegExp(`^${name}=(.*)$`, "m").exec(text)?.[1] ?? "";
  const device = machine.find(setting("What"));
  if (device === undefined) return err(appError("systemd", `${setting("What")} is not there`));
  if (!isWhole(device)) return err(appError("systemd", `${device.path}: structure needs cleaning`));
  machine.mounts = [...machine.mounts, { device, point: setting("Where"), type: setting("Type"), aliases: [] }];
  const found = superOf(device);
  if (found !== undefined && filesOf(device, found).length === 0) {
    write(device, `file:${found.run}:/precious`, { value: "data" });
    for (const disk of device.disks) disk.flush();
  }
  return ok(undefined);
}

const wantsOf = (unit: string): string => `/etc/systemd/system/local-fs.target.wants/${unit}`;

/** corium-arrays.service starts the arrays on record, then systemd what is wanted. */
export function powerOn(host: FakeHost, machine: BlockMachine): void {
  const { unitTable } = host;
  for (const unit of unitTable.values()) unit.isEnabled = false;
  host.boot();
  for (const path of host.paths("/etc/mdadm/mdadm.conf.d/")) {
    const uuid = /UUID=(\S+)/.exec(host.text(path) ?? "")?.[1];
    if (uuid !== undefined)
      assemble(
        machine,
        uuid,
        machine.devices().filter(({ type }) => type === "disk"),
      );
  }
  machine.publish(host);
  for (const [name, unit] of unitTable) {
    unit.isEnabled = host.node(wantsOf(name)) !== undefined;
    if (!unit.isEnabled || host.node(`/etc/systemd/system/${name}`) === undefined) continue;
    const fate = unit.onStart?.(host) ?? ok(undefined);
    Object.assign(
      unit,
      fate.ok ? { activeState: "active", subState: "running", mainPid: 1 } : { activeState: "failed" },
    );
  }
}
