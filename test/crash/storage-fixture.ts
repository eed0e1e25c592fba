/** Provides simulated data disks and the part of systemd that assembles and mounts them. */
import { appError } from "../../lib/core/app-error.ts";
import { err, ok } from "../../lib/core/result.ts";
import type { SimulatedBlockLayer } from "../support/fake-disks/block-layer.ts";
import { mapFakeArrays } from "../support/fake-disks/array-mappings.ts";
import type { FakeHost } from "../support/fake-host.ts";
import { VolatileDisk } from "../support/fake-disks/volatile-disk.ts";

const MIB = 1024 ** 2;

/** Disks A, B, D and BYSTANDER hold data. Disks C and BLANK are empty. */
export function createSampleDataDisks(): readonly VolatileDisk[] {
  const disk = (serial: string, areas = {}) => new VolatileDisk(serial, 512 * MIB, areas);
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
    "0:backup-table": table("old"),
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
    disk("B", { "0:md": member }),
    disk("C"),
    disk("D", { "0:super": old("d"), "0:body": -1 }),
    disk("BYSTANDER", { "0:super": old("e"), "0:body": -1 }),
    disk("BLANK"),
  ];
}

/**
 * Replaces UUIDs with their order of appearance and zeroes mkfs run numbers. Each attempt chooses new ones, but they
 * must be used consistently.
 */
export function normalizeStorageIds(text: string): string {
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

/** Simulates systemd starting a mount unit, and a workload immediately writing data to it. */
export function startFakeMountUnit(machine: SimulatedBlockLayer, unit: string, fake: FakeHost) {
  const text = fake.text(`/etc/systemd/system/${unit}`) ?? "";
  const setting = (name: string): string => new RegExp(`^${name}=(.*)$`, "m").exec(text)?.[1] ?? "";
  const device = machine.find(setting("What"));
  if (device === undefined) return err(appError("systemd", `${setting("What")} is not there`));
  if (!device.isFilesystemIntact) return err(appError("systemd", `${device.path}: structure needs cleaning`));
  if (device.type === "raid1") machine.violations.push(`${device.path} was mounted without its mapping`);
  machine.mounts.push({ device, point: setting("Where") });
  if (device.files().size === 0) {
    device.write(device.fileArea("precious"), { value: { content: "data" } });
    device.flush();
  }
  return ok(undefined);
}

const wantsLinkPath = (unit: string): string => `/etc/systemd/system/local-fs.target.wants/${unit}`;

/**
 * Simulates a boot: corium-arrays.service starts the recorded arrays, and then systemd starts the enabled mount units.
 */
export function bootWithFakeStorage(host: FakeHost, machine: SimulatedBlockLayer): void {
  const { unitTable } = host;
  for (const unit of unitTable.values()) unit.isEnabled = false;
  host.boot();
  for (const path of host.paths("/etc/mdadm/mdadm.conf.d/")) {
    const uuid = /UUID=(\S+)/.exec(host.text(path) ?? "")?.[1];
    if (uuid !== undefined) machine.assemble(uuid);
  }
  mapFakeArrays(machine, host);
  for (const [name, unit] of unitTable) {
    unit.isEnabled = host.node(wantsLinkPath(name)) !== undefined;
    if (!unit.isEnabled || host.node(`/etc/systemd/system/${name}`) === undefined) continue;
    const startResult = unit.onStart?.(host) ?? ok(undefined);
    Object.assign(
      unit,
      startResult.ok ? { activeState: "active", subState: "running", mainPid: 1 } : { activeState: "failed" },
    );
  }
}
