import * as z from "zod";
import { parseNodeAddress } from "../../lib/core/node-address.ts";
import { EXAMPLE_AGE_RECIPIENT, isAgeRecipient, MAX_AGE_RECIPIENTS, AGE_RECIPIENT_PATTERN } from "../values/age-key.ts";
import { SCHEDULE_ZONE_NOTE } from "../messages/calendar.ts";
import { invalidValueMessages } from "../messages/values.ts";
import { getValueAtPath } from "../path.ts";
import {
  absolutePathSchema,
  nonEmptyStringSchema,
  onCalendarSchema,
  FINGERPRINT_EXAMPLE,
  fingerprintSchema,
  hostnameOrIpSchema,
  secretSourceSchema,
  checkedStringSchema,
  httpOrHttpsUrlSchema,
  integerRangeSchema,
} from "./fields.ts";
import { copiesVolumes } from "./volume-coverage.ts";
import { volumeBackupSchema } from "./volume-backup.ts";

const recipient = checkedStringSchema(
  (value) => {
    if (/AGE-SECRET-KEY-/i.test(value)) return invalidValueMessages.privateAgeKey();
    return isAgeRecipient(value) ? undefined : invalidValueMessages.recipient();
  },
  { pattern: AGE_RECIPIENT_PATTERN },
);

const BUCKET = /^[A-Za-z0-9][A-Za-z0-9._-]{1,254}$/;
const FOLDER = /^[A-Za-z0-9_-][A-Za-z0-9._-]*(\/[A-Za-z0-9_-][A-Za-z0-9._-]*)*\/?$/;

const s3 = z
  .strictObject({
    endpoint: httpOrHttpsUrlSchema.meta({
      class: "host",
      description: "URL of the S3 service, without the bucket name.",
      rule: "an https or http URL; neither backups nor the secret key are sent in plain text",
      examples: ["https://s3.eu-central-1.amazonaws.com"],
    }),
    addressingStyle: z
      .enum(["path", "virtual"])
      .optional()
      .meta({
        class: "host",
        normal: (style?: string) => (style === "path" ? undefined : style),
        description:
          "Where requests name the bucket: in the path (HOST/BUCKET), or in the host name (BUCKET.HOST) for stores that require virtual-hosted style. Default: path.",
        rule: "virtual requires an endpoint with a host name, and a bucket name that is valid in a host name",
        examples: ["virtual"],
      }),
    region: nonEmptyStringSchema.optional().meta({
      class: "host",
      description: "Region used to sign requests. Default: the region in an AWS endpoint, else us-east-1.",
      examples: ["eu-central-1"],
    }),
    bucket: checkedStringSchema((value) => (BUCKET.test(value) ? undefined : invalidValueMessages.bucket(value)), {
      pattern: BUCKET.source,
    }).meta({
      class: "host",
      description: "Name of an existing bucket.",
      rule: "letters, digits, dots, hyphens and underscores",
      examples: ["shop-backups"],
    }),
    folder: checkedStringSchema(
      (value) => (FOLDER.test(value) ? undefined : invalidValueMessages.bucketFolder(value)),
      {
        pattern: FOLDER.source,
      },
    )
      .optional()
      .meta({
        class: "host",
        normal: (folder?: string) => folder?.replace(/\/$/, ""),
        description: "Path prefix inside the bucket. Default: the root of the bucket.",
        rule: "names of letters, digits, dots, hyphens and underscores, separated by /; a final / is ignored",
        examples: ["sites/harbour"],
      }),
    accessKeyId: nonEmptyStringSchema.meta({
      class: "host",
      description: "ID of an access key that may list, put, get and delete objects in the bucket.",
      examples: ["corium-harbour"],
    }),
    secretAccessKey: nonEmptyStringSchema.optional().meta({
      class: "host",
      hidden: "always",
      description: "The S3 secret access key.",
      rule: "set exactly one of secretAccessKey and secretAccessKeyFrom",
      examples: ["from-your-store"],
    }),
    secretAccessKeyFrom: secretSourceSchema("the S3 secret access key for each backup", "host"),
  })
  .optional()
  .meta({
    description: "S3-compatible storage that also receives each backup.",
    examples: [
      {
        endpoint: "https://s3.example.net",
        bucket: "shop-backups",
        accessKeyId: "corium-harbour",
        secretAccessKeyFrom: { file: "/etc/corium/secrets/s3" },
      },
    ],
  });

/**
 * Validates a receiver's address strictly, because a resolver would read `010.0.0.1` as 8.0.0.1 and `10.0.0.256` as a
 * hostname.
 */
function isNodeAddress(value: string): boolean {
  const address = parseNodeAddress(value, 1);
  return address.ok && hostnameOrIpSchema.safeParse(address.value.host).success;
}

const receiver = z
  .strictObject({
    address: checkedStringSchema((value) =>
      isNodeAddress(value) ? undefined : invalidValueMessages.nodeAddress(),
    ).meta({
      class: "host",
      description: "API address of the receiving node.",
      rule: "host, host:port or [IPv6]:port; the default port is 7443",
      examples: ["192.0.2.12", "vault.example.net:7443"],
    }),
    fingerprint: fingerprintSchema.meta({
      class: "host",
      description:
        "Certificate fingerprint of the receiving node. Nothing is sent to a server with a different fingerprint.",
      rule: "as listed by `cctl pki show`",
      examples: [FINGERPRINT_EXAMPLE],
    }),
  })
  .optional()
  .meta({
    description:
      "Another node that also receives each backup. That node's document must list this node in backupStore.senders.",
    examples: [{ address: "192.0.2.12", fingerprint: FINGERPRINT_EXAMPLE }],
  });

export const DEFAULT_BACKUP_DIRECTORY = "/var/corium/backups";
/** The default up to release 0.2. It is on the small state partition, unless a disk is mounted there. */
export const STATE_BACKUP_DIRECTORY = "/var/lib/corium/backups";

const mountsDiskAt = (document: object, point: string): boolean =>
  ["disks", "raid", "luks"]
    .flatMap((list) => getValueAtPath(document, [list]))
    .some((entry) => getValueAtPath(entry, ["mountPoint"]) === point);

const backupFields = z.strictObject({
  enabled: z
    .boolean()
    .default(true)
    .meta({
      class: "host",
      description: "Whether to create backups on a schedule. A document without a backup block has none.",
      rule: "false pauses backups, and the other fields are ignored",
      examples: [false],
    }),
  recipients: z
    .array(recipient)
    .optional()
    .meta({
      class: "host",
      isSet: true,
      description:
        "The operators' age public keys. Any one of their private keys can decrypt a backup. Default: the list that the nodes have, or else your own key. Without a recipient, no backups are created.",
      rule: `at most ${MAX_AGE_RECIPIENTS} keys, as printed by \`cctl backup key\``,
      examples: [[EXAMPLE_AGE_RECIPIENT]],
    }),
  schedule: onCalendarSchema.default("daily").meta({
    class: "host",
    description: `When to create backups, ${SCHEDULE_ZONE_NOTE}.`,
    rule: "an OnCalendar expression (systemd.time(7)), not cron syntax",
    examples: ["*-*-* 01:30:00 America/Los_Angeles"],
  }),
  path: absolutePathSchema.default(DEFAULT_BACKUP_DIRECTORY).meta({
    class: "host",
    normal: (path: string | undefined, document: object) =>
      path ?? (mountsDiskAt(document, STATE_BACKUP_DIRECTORY) ? STATE_BACKUP_DIRECTORY : undefined),
    description: `Directory for backups on this node. The default is on the data partition, or ${STATE_BACKUP_DIRECTORY} if a disk is mounted there.`,
    rule: "an absolute path",
    examples: ["/srv/data/backups"],
  }),
  s3,
  receiver,
  volumes: volumeBackupSchema,
  keep: integerRangeSchema(1, 10_000)
    .default(7)
    .meta({
      class: "host",
      description: "Number of backups to keep in each destination.",
      rule: "1 to 10000",
      examples: [14],
    }),
});

/** Leaves out a block that backs up nothing, and gives it `volumes` exactly if volumes are copied. */
function normalizeBackup(block: object | undefined, document: Readonly<Record<string, unknown>>): object | undefined {
  if (block === undefined || getValueAtPath(block, ["enabled"]) === false) return undefined;
  if (copiesVolumes(document)) return { ...block, volumes: getValueAtPath(block, ["volumes"]) ?? {} };
  return document["role"] === "worker" ? undefined : { ...block, volumes: undefined };
}

export const backupSchema = backupFields.meta({
  normal: normalizeBackup,
  assumed: backupFields.parse({ enabled: false }),
  description: "Backups of the control plane and of volumes.",
  rule: "on a worker, only volumes are backed up",
  examples: [{ schedule: "*-*-* 01:30:00 America/Los_Angeles", path: "/srv/data/backups" }],
});
