import * as z from "zod";
import { parseNodeAddress } from "../../lib/core/node-address.ts";
import { EXAMPLE_AGE_RECIPIENT, isAgeRecipient, MAX_AGE_RECIPIENTS, AGE_RECIPIENT_PATTERN } from "../age-key.ts";
import { valueMessages } from "../messages/values.ts";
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

const recipient = checkedStringSchema(
  (value) => {
    if (/AGE-SECRET-KEY-/i.test(value)) return valueMessages.privateAgeKey();
    return isAgeRecipient(value) ? undefined : valueMessages.recipient();
  },
  { pattern: AGE_RECIPIENT_PATTERN },
);

const BUCKET = /^[A-Za-z0-9][A-Za-z0-9._-]{1,254}$/;
const FOLDER = /^[A-Za-z0-9_-][A-Za-z0-9._-]*(\/[A-Za-z0-9_-][A-Za-z0-9._-]*)*$/;

const s3 = z
  .strictObject({
    endpoint: httpOrHttpsUrlSchema.meta({
      class: "host",
      description: "The store's address, without the bucket.",
      rule: "https, or http: neither a backup nor the secret goes over it readable",
      examples: ["https://s3.eu-central-1.amazonaws.com"],
    }),
    region: nonEmptyStringSchema.optional().meta({
      class: "host",
      description: "The region that requests are signed for. Default: us-east-1.",
      examples: ["eu-central-1"],
    }),
    bucket: checkedStringSchema((value) => (BUCKET.test(value) ? undefined : valueMessages.bucket(value)), {
      pattern: BUCKET.source,
    }).meta({
      class: "host",
      description: "A bucket that is there.",
      rule: "letters, digits, dots, dashes and underscores",
      examples: ["shop-backups"],
    }),
    folder: checkedStringSchema((value) => (FOLDER.test(value) ? undefined : valueMessages.bucketFolder(value)), {
      pattern: FOLDER.source,
    })
      .optional()
      .meta({
        class: "host",
        description: "Where in the bucket. Default: at its top.",
        rule: "names of letters, digits, dots, dashes and underscores, with / between them",
        examples: ["sites/harbour"],
      }),
    accessKeyId: nonEmptyStringSchema.meta({
      class: "host",
      description: "The name of a key that may list, put, get and delete there.",
      examples: ["corium-harbour"],
    }),
    secretAccessKey: nonEmptyStringSchema.optional().meta({
      class: "host",
      hidden: "always",
      description: "The secret of that key.",
      rule: "exactly one of secretAccessKey and secretAccessKeyFrom",
      examples: ["from-your-store"],
    }),
    secretAccessKeyFrom: secretSourceSchema("the secret of that key, for each backup,", "host"),
  })
  .optional()
  .meta({
    description: "An S3-compatible store that gets each backup too.",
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
    address: checkedStringSchema((value) => (isNodeAddress(value) ? undefined : valueMessages.nodeAddress())).meta({
      class: "host",
      description: "Where its API answers.",
      rule: "host, host:port or [IPv6]:port; the port is 7443 unless given",
      examples: ["192.0.2.12", "vault.example.net:7443"],
    }),
    fingerprint: fingerprintSchema.meta({
      class: "host",
      description: "The fingerprint of that node. Whoever shows another is sent nothing.",
      rule: "as `cctl pki show` lists it",
      examples: [FINGERPRINT_EXAMPLE],
    }),
  })
  .optional()
  .meta({
    description: "Another node that gets each backup too. Its own document names this one in backupStore.senders.",
    examples: [{ address: "192.0.2.12", fingerprint: FINGERPRINT_EXAMPLE }],
  });

const backupFields = z.strictObject({
  enabled: z
    .boolean()
    .default(false)
    .meta({
      class: "host",
      description: "Whether backups are made by the schedule.",
      rule: "the other fields need it",
      examples: [true],
    }),
  recipients: z
    .array(recipient)
    .optional()
    .meta({
      class: "host",
      isSet: true,
      description: "The operators' public keys; each of them opens a backup. Without any, none is made.",
      rule: `at most ${MAX_AGE_RECIPIENTS}, as \`cctl backup key\` prints them`,
      examples: [[EXAMPLE_AGE_RECIPIENT]],
    }),
  schedule: onCalendarSchema.default("daily").meta({
    class: "host",
    description: "When.",
    rule: "OnCalendar (systemd.time(7)), no cron",
    examples: ["*-*-* 01:30:00"],
  }),
  path: absolutePathSchema.default("/var/lib/corium/backups").meta({
    class: "host",
    description: "The folder they are put in. The default lies on the state partition, which has little room.",
    rule: "an absolute path",
    examples: ["/srv/data/backups"],
  }),
  s3,
  receiver,
  keep: integerRangeSchema(1, 10_000)
    .default(7)
    .meta({
      class: "host",
      description: "How many are kept, in each place.",
      rule: "1 to 10000",
      examples: [14],
    }),
});

export const backupSchema = backupFields.meta({
  normal: (block?: { enabled?: boolean }) => (block?.enabled === true ? block : undefined),
  assumed: backupFields.parse({}),
  description: "Backups of the control plane.",
  rule: "not for a worker",
  examples: [
    { enabled: true, recipients: [EXAMPLE_AGE_RECIPIENT], schedule: "*-*-* 01:30:00", path: "/srv/data/backups" },
  ],
});
