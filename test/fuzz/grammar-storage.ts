/** Generates the blocks of a valid document that select disks: install, disks, raid and luks. */
import {
  chance,
  type GeneratorState,
  list,
  maybe,
  type PlainMap,
  secretOrSource,
  seldom,
  unique,
} from "./generator.ts";
import { generatePassphrase, pickRandom } from "./secrets.ts";

const DISKS = ["ext4", "xfs"] as const;

function device(generator: GeneratorState): unknown {
  if (chance(generator)) return unique(generator, "/dev/disk/by-id/ata-");
  return {
    serial: unique(generator, "S6PN"),
    ...maybe(generator, "wwn", () => "0x5000c500a0b1c2d3"),
    ...maybe(generator, "model", () => pickRandom(generator.draw, ["Samsung*", "*", "WDC W?4003*", "*a*a*a*a*a*a*b"])),
    ...pickRandom<PlainMap>(generator.draw, [
      {},
      { type: "nvme" },
      { type: "nvme", bus: "nvme" },
      ...["sata", "sas", "usb", "virtio", "mmc"].map((bus) => ({
        bus,
        type: pickRandom(generator.draw, ["ssd", "hdd"]),
      })),
      { bus: pickRandom(generator.draw, ["nvme", "sata", "sas", "usb", "virtio", "mmc"]) },
    ]),
    ...maybe(generator, "minSize", () => "500GB"),
    ...maybe(generator, "maxSize", () => pickRandom(generator.draw, ["1.8TiB", "500GB", "888888888.888888TiB"])),
  };
}

const mounted = (generator: GeneratorState): PlainMap => ({
  filesystem: pickRandom(generator.draw, DISKS),
  mountPoint: unique(generator, pickRandom(generator.draw, ["/srv/m", "/var/lib/k0s/m", "/mnt/a%b ", "/opt/é"])),
  ...maybe(generator, "wipe", () => chance(generator)),
});

export function storage(generator: GeneratorState): PlainMap {
  const name = (): string => unique(generator, "store");
  const arrays = (): PlainMap[] =>
    list(generator, 2, () => {
      const [level, minimum] = pickRandom(generator.draw, [
        [0, 2],
        [1, 2],
        [5, 3],
        [6, 4],
        [10, 4],
      ]) as [number, number];
      const spares = level === 0 ? [] : list(generator, 2, () => device(generator));
      return {
        name: name(),
        level,
        devices: Array.from({ length: minimum }, () => device(generator)),
        spares,
        ...mounted(generator),
      };
    });
  const raid = (seldom(generator, "raid", arrays)["raid"] ?? []) as PlainMap[];
  const bare = seldom(generator, "bare", () => [
    { name: "bare", level: 1, devices: [device(generator), device(generator)], filesystem: "none" },
  ])["bare"] as PlainMap[] | undefined;
  const volume = (): PlainMap => {
    const unlock = chance(generator)
      ? { unlock: "passphrase", ...secretOrSource(generator, "passphrase", generatePassphrase) }
      : {};
    return { name: name(), device: device(generator), ...unlock, ...mounted(generator) };
  };
  const onArray = bare === undefined ? [] : [{ name: name(), device: "/dev/md/bare", ...mounted(generator) }];
  return {
    ...seldom(generator, "disks", () =>
      list(generator, 2, () => ({ name: name(), device: device(generator), ...mounted(generator) })),
    ),
    ...(raid.length === 0 && bare === undefined ? {} : { raid: [...raid, ...(bare ?? [])] }),
    ...seldom(generator, "luks", () => [...list(generator, 2, volume), ...onArray]),
    ...seldom(generator, "zfs", () => []),
    ...seldom(generator, "install", () => ({
      disk: device(generator),
      ...maybe(generator, "mirror", () => device(generator)),
      ...maybe(generator, "encrypt", () => "tpm2"),
      ...maybe(generator, "wipe", () => true),
    })),
  };
}
