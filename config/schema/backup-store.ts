import * as z from "zod";
import {
  absolutePathSchema,
  FINGERPRINT_EXAMPLE,
  fingerprintSchema,
  dnsLabelSchema,
  integerRangeSchema,
} from "./fields.ts";

export const MAX_BACKUP_SENDERS = 64;

const SENDER_EXAMPLE = { name: "shop", fingerprint: FINGERPRINT_EXAMPLE };

const sender = z.strictObject({
  name: dnsLabelSchema.meta({
    description:
      "Name of the sender on this node. Its backups are stored under this name, even if its fingerprint changes.",
    rule: "up to 63 characters of a-z, 0-9 and hyphens; must be unique",
    examples: ["shop"],
  }),
  fingerprint: fingerprintSchema.meta({
    description: "Certificate fingerprint of the sending node.",
    rule: "as listed by `cctl pki show`; must be unique",
    examples: [FINGERPRINT_EXAMPLE],
  }),
});

export const backupStoreSchema = z
  .strictObject({
    senders: z.array(sender).meta({
      class: "host",
      isSet: true,
      description:
        "Nodes that may upload, list, download and delete their own backups on this node. They get no other access.",
      rule: `at most ${MAX_BACKUP_SENDERS} senders`,
      examples: [[SENDER_EXAMPLE]],
    }),
    path: absolutePathSchema.default("/var/corium/received-backups").meta({
      class: "host",
      description:
        "Directory for received backups, with a subdirectory `from-NAME` for each sender. The default is on the data partition.",
      rule: "an absolute path",
      examples: ["/srv/data/received"],
    }),
    maxPerSender: integerRangeSchema(2, 20_000)
      .default(100)
      .meta({
        class: "host",
        description:
          "Maximum number of backups that one sender may store here. A sender needs one more than the number it keeps.",
        rule: "2 to 20000",
        examples: [15],
      }),
  })
  .meta({
    description: "Storage for the backups of other nodes, from any cluster. This node cannot decrypt them.",
    examples: [{ senders: [SENDER_EXAMPLE], path: "/srv/data/received" }],
  });
