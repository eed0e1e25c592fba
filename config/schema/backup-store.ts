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
    description: "What it is called here. Its backups belong to this name, also when the fingerprint is changed.",
    rule: "a-z, 0-9 and hyphens, at most 63; unique",
    examples: ["shop"],
  }),
  fingerprint: fingerprintSchema.meta({
    description: "The fingerprint of that node.",
    rule: "as `cctl pki show` lists it; unique",
    examples: [FINGERPRINT_EXAMPLE],
  }),
});

export const backupStoreSchema = z
  .strictObject({
    senders: z.array(sender).meta({
      class: "host",
      isSet: true,
      description: "The nodes that may put, list, get and delete their own backups here, and nothing else.",
      rule: `at most ${MAX_BACKUP_SENDERS}`,
      examples: [[SENDER_EXAMPLE]],
    }),
    path: absolutePathSchema.default("/var/corium/received-backups").meta({
      class: "host",
      description: "Where they are kept, each sender's in a folder `from-NAME`. The default is on the data partition.",
      rule: "an absolute path",
      examples: ["/srv/data/received"],
    }),
    maxPerSender: integerRangeSchema(2, 20_000)
      .default(100)
      .meta({
        class: "host",
        description: "How many backups one sender may have here. It needs one more than it keeps.",
        rule: "2 to 20000",
        examples: [15],
      }),
  })
  .meta({
    description: "Backups that this node keeps for other nodes, of any cluster. It can open none of them.",
    examples: [{ senders: [SENDER_EXAMPLE], path: "/srv/data/received" }],
  });
