import * as z from "zod";
import {
  parseRaidArrayName,
  findDevicePathProblem,
  isNormalizedPath,
  type DevicePathProblem,
} from "../values/device.ts";
import type { ValidationProblem } from "../messages/codes.ts";
import { invalidValueMessages } from "../messages/values.ts";
import { RESERVED_STATE_DIR_ENTRIES } from "../../lib/core/paths.ts";
import { isStorageName } from "../values/names.ts";
import { nonEmptyStringSchema, secretSourceSchema, checkedStringSchema } from "./fields.ts";
import { normalizeDiskSize, parseSize, SIZE_PATTERN } from "../values/size.ts";

const DEVICE_PATH_MESSAGES: Readonly<Record<DevicePathProblem, (path: string) => ValidationProblem>> = {
  "not-dev": invalidValueMessages.deviceNotDev,
  "not-normal": invalidValueMessages.deviceNotNormal,
  glob: invalidValueMessages.deviceGlob,
  "no-disk": invalidValueMessages.deviceNoDisk,
  partition: invalidValueMessages.devicePartition,
  array: invalidValueMessages.deviceArray,
};

const size = checkedStringSchema(
  (value) => (parseSize(value) === undefined ? invalidValueMessages.size(value) : undefined),
  { pattern: SIZE_PATTERN },
);

const SIZE_RULE =
  "a number with a decimal unit (kB, MB, GB, TB) or a binary one (KiB, MiB, GiB, TiB), with or without the B, or a size as shown by `cctl disk list`";

/** A disk's serial number, WWN and model are single lines of text, as reported by udev and lsblk. */
const identity = checkedStringSchema((value) =>
  // oxlint-disable-next-line no-control-regex -- exactly those are refused
  /[\u0000-\u001f\u007f]/.test(value) ? invalidValueMessages.notOneLine() : undefined,
);

/** An empty selector field is an error, because without it the selector could match another disk that holds data. */
const refusesNull = true;

const selector = z
  .strictObject({
    serial: identity
      .optional()
      .meta({ refusesNull, description: "Serial number of the disk.", examples: ["EXAMPLE0001"] }),
    wwn: identity.optional().meta({
      refusesNull,
      description: "World Wide Name (WWN) of the disk. Quote the value.",
      examples: ["0x5000c500a0b1c2d3"],
    }),
    model: identity.optional().meta({
      refusesNull,
      description: "Model name of the disk.",
      rule: "a glob pattern",
      examples: ["EXAMPLE SSD 9?0*"],
    }),
    type: z
      .enum(["nvme", "ssd", "hdd"])
      .optional()
      .meta({ refusesNull, description: "Type of disk.", examples: ["nvme"] }),
    bus: z
      .enum(["nvme", "sata", "sas", "usb", "virtio", "mmc"])
      .optional()
      .meta({ refusesNull, description: "Bus that the disk is attached to.", examples: ["sata"] }),
    minSize: size.optional().meta({
      refusesNull,
      normal: normalizeDiskSize,
      description: "Minimum size of the disk.",
      rule: SIZE_RULE,
      examples: ["500GB"],
    }),
    maxSize: size.optional().meta({
      refusesNull,
      normal: normalizeDiskSize,
      description: "Maximum size of the disk.",
      rule: SIZE_RULE,
      examples: ["1.8TiB"],
    }),
  })
  .superRefine((value, context) => {
    if (Object.values(value).some((field) => field !== undefined)) return;
    const found = invalidValueMessages.emptySelector();
    context.addIssue({ code: "custom", message: found.message, params: { problem: found } });
  });

const DEVICE_FORM = { pattern: "^/dev/[^\\s*?]*[^/\\s*?]$" };

const diskPath = checkedStringSchema((value) => {
  const found = findDevicePathProblem(value);
  return found === undefined ? undefined : DEVICE_PATH_MESSAGES[found](value);
}, DEVICE_FORM);

const diskOrArrayPath = checkedStringSchema((value) => {
  const found = findDevicePathProblem(value);
  return found === undefined || parseRaidArrayName(value) !== undefined
    ? undefined
    : DEVICE_PATH_MESSAGES[found](value);
}, DEVICE_FORM);

const DEVICE_RULE = "the path of a whole disk under /dev, or a selector that matches exactly one disk";

/** Builds the metadata for a field that takes a disk, with one example of a path and one of a selector. */
const disk = (description: string, name: string): z.GlobalMeta => ({
  class: "immutable",
  description,
  rule: DEVICE_RULE,
  examples: [`/dev/disk/by-id/ata-EXAMPLE_${name}`, { type: "ssd", serial: `EXAMPLE${name}` }],
});

/** Builds an example list of disk paths. */
const diskList = (names: readonly string[]): readonly string[] =>
  names.map((name) => `/dev/disk/by-id/ata-EXAMPLE_${name}`);

const device = z.union([diskPath, selector]);
const deviceOrArray = z.union([diskOrArrayPath, selector]);

const NAME_FORM = { pattern: "^[A-Za-z0-9][A-Za-z0-9_-]*$", maxLength: 32 };

const name = checkedStringSchema(
  (value) => (isStorageName(value) ? undefined : invalidValueMessages.storageName(value)),
  NAME_FORM,
).meta({
  class: "immutable",
  description: "A name of your choice for this entry.",
  rule: "up to 32 letters, digits, _ and -; must be unique in its list",
  examples: ["data"],
});

const filesystem = z
  .enum(["ext4", "xfs", "none"])
  .default("ext4")
  .meta({ class: "immutable", description: "Filesystem to create on the device.", examples: ["xfs"] });

/**
 * Matches the paths that Corium reserves, such as the root of the state partition and the directory that /opt, /srv and
 * /mnt are bind-mounted from. isReservedPath adds Corium's own entries on the state partition.
 */
const RESERVED_PATH = /^\/var\/(?:corium|run|lock)(?:\/|$)|^\/var\/(?:lib|log|lib\/corium)$/;
const isReservedPath = (path: string): boolean =>
  RESERVED_PATH.test(path) || RESERVED_STATE_DIR_ENTRIES.includes(/^\/var\/lib\/corium\/([^/]+)/.exec(path)?.[1] ?? "");

/**
 * Checks that each path component fits NAME_MAX, and so does the unit name `ESCAPED.mount`, in which systemd writes
 * most special bytes as `\xNN`.
 */
function fitsUnitName(path: string): boolean {
  const escaped = Buffer.from(path.slice(1))
    .toString("latin1")
    .replace(/[^A-Za-z0-9:_./]/g, "\\xNN");
  return escaped.length + ".mount".length <= 255 && path.split("/").every((part) => Buffer.byteLength(part) <= 255);
}

function findMountPointProblem(value: string): ValidationProblem | undefined {
  if (!isNormalizedPath(value) && value !== "/") return invalidValueMessages.mountPath(value);
  if (!/^\/(?:var|srv|mnt|opt)\/./.test(value)) return invalidValueMessages.mountPlace(value);
  // systemd strips a trailing space from a setting but not from the unit name, and refuses a mount unit if the two
  // differ.
  if (value.endsWith(" ")) return invalidValueMessages.mountBlank(value);
  if (!fitsUnitName(value)) return invalidValueMessages.mountLength();
  return isReservedPath(value) ? invalidValueMessages.mountKept(value) : undefined;
}

const mountPoint = checkedStringSchema(findMountPointProblem, { pattern: "^/(var|srv|mnt|opt)/.*[^/ ]$" })
  .optional()
  .meta({
    class: "immutable",
    description: "Directory where the filesystem is mounted.",
    rule: "under /var, /srv, /mnt or /opt; must be unique; not allowed with filesystem none",
    examples: ["/srv/data"],
  });

const wipe = z
  .boolean()
  .default(false)
  .meta({
    class: "spent",
    description: "Whether existing data on the disks may be erased to create this entry.",
    examples: [true],
  });

export const dataDisksSchema = z
  .array(z.strictObject({ name, device: device.meta(disk("The disk to use.", "0003")), filesystem, mountPoint, wipe }))
  .default([])
  .meta({
    entry: "immutable",
    description: "Plain data disks, each with one filesystem.",
    examples: [[{ name: "data", device: "/dev/disk/by-id/ata-EXAMPLE_0003", mountPoint: "/srv/data" }]],
  });

export const raidSchema = z
  .array(
    z.strictObject({
      name,
      level: z.literal([0, 1, 5, 6, 10]).meta({ class: "immutable", description: "RAID level.", examples: [1] }),
      devices: z.array(device).meta({
        class: "immutable",
        isSet: true,
        description: "Member disks of the array.",
        rule: "at least 2 disks for levels 0 and 1, 3 for level 5, and 4 for levels 6 and 10",
        examples: [diskList(["0004", "0005"]), [{ serial: "EXAMPLE0004" }, { serial: "EXAMPLE0005" }]],
      }),
      spares: z
        .array(device)
        .default([])
        .meta({
          class: "immutable",
          isSet: true,
          description: "Spare disks that replace a failed member.",
          rule: "a list of disks; not allowed with level 0",
          examples: [diskList(["0006"])],
        }),
      filesystem,
      mountPoint,
      wipe,
    }),
  )
  .default([])
  .meta({
    entry: "immutable",
    description: "Software RAID arrays (md).",
    examples: [[{ name: "k0s", level: 1, devices: diskList(["0004", "0005"]), mountPoint: "/var/lib/k0s" }]],
  });

export const luksSchema = z
  .array(
    z.strictObject({
      name,
      device: deviceOrArray.meta({
        class: "immutable",
        description: "The disk or RAID array to encrypt.",
        rule: `${DEVICE_RULE}; or /dev/md/NAME of an array with filesystem none`,
        examples: ["/dev/disk/by-id/ata-EXAMPLE_0007", "/dev/md/data"],
      }),
      unlock: z
        .enum(["tpm2", "passphrase"])
        .default("tpm2")
        .meta({ class: "immutable", description: "How the volume is unlocked at boot.", examples: ["passphrase"] }),
      passphrase: nonEmptyStringSchema.optional().meta({
        class: "immutable",
        hidden: "always",
        description: "Passphrase that unlocks the volume.",
        rule: "only allowed with unlock: passphrase; set exactly one of passphrase and passphraseFrom",
        examples: ["correct horse battery staple"],
      }),
      passphraseFrom: secretSourceSchema("the passphrase", "immutable"),
      filesystem,
      mountPoint,
      wipe,
    }),
  )
  .default([])
  .meta({
    entry: "immutable",
    description: "Encrypted volumes (LUKS 2).",
    examples: [
      [{ name: "vault", device: "/dev/disk/by-id/ata-EXAMPLE_0007", unlock: "tpm2", mountPoint: "/srv/vault" }],
    ],
  });

export const zfsSchema = z
  .array(z.unknown())
  .default([])
  .meta({
    class: "immutable",
    description: "ZFS is not supported; use `raid` and `luks`.",
    rule: "must be empty",
    examples: [[]],
  });

export const installBlockSchema = z
  .strictObject({
    disk: device.meta(disk("The disk that the live system installs Corium to.", "0001")),
    mirror: device.optional().meta(disk("A second disk that mirrors the system disk.", "0002")),
    encrypt: z
      .enum(["tpm2"])
      .optional()
      .meta({
        refusesNull: true,
        class: "immutable",
        description:
          "Encrypt the state and data partitions. The TPM unlocks them at boot; if it refuses, you need the recovery key. To change this field, install the node again; a reset is not enough.",
        examples: ["tpm2"],
      }),
    wipe,
  })
  .meta({
    // Adding or removing the whole block changes nothing on the disks, because installation is already complete.
    entry: "spent",
    description: "Installation to disk. Only the live system uses this block.",
    examples: [{ disk: { type: "nvme", serial: "EXAMPLE0001" }, mirror: { type: "nvme", serial: "EXAMPLE0002" } }],
  });
