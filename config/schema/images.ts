import * as z from "zod";
import { invalidValueMessages } from "../messages/values.ts";
import {
  absentIfEmpty,
  boundedListSchema,
  dnsLabelSchema,
  checkedStringSchema,
  httpOrHttpsUrlSchema,
} from "./fields.ts";

const MAX_IMAGE_BUNDLES = 32;

const SHA256 = /^[0-9A-Fa-f]{64}$/;
const FILE_NAME = /^\w[\w.+-]{0,127}$/;
const SHA256_EXAMPLE = "9f2b5c1de07a4486b3c8d1f0a6e59b7c42d83e1f5a0c97b6d4e2f8a1c3b5d7e9";

const bundle = z.strictObject({
  name: dnsLabelSchema.meta({
    description: "Name of the image bundle on the node.",
    rule: "up to 63 characters of a-z, 0-9 and hyphens; must be unique",
    examples: ["k0s"],
  }),
  sha256: checkedStringSchema((value) => (SHA256.test(value) ? undefined : invalidValueMessages.sha256()), {
    pattern: SHA256.source,
  }).meta({
    normal: (value?: string) => value?.toLowerCase(),
    description:
      "SHA-256 checksum of the bundle file as you supply it, compressed or not. A file with a different checksum is never imported.",
    rule: "64 hexadecimal digits, as printed by sha256sum",
    examples: [SHA256_EXAMPLE],
  }),
  seed: checkedStringSchema((value) => (FILE_NAME.test(value) ? undefined : invalidValueMessages.seedFile(value)), {
    pattern: FILE_NAME.source,
  })
    .optional()
    .meta({
      description: "Name of a bundle file next to config.yaml on the seed media or boot media.",
      rule: "a file name without a directory; set at most one of seed and url",
      examples: ["k0s-images.tar"],
    }),
  url: httpOrHttpsUrlSchema.optional().meta({
    normal: (value?: string) => value && new URL(value).href,
    description: "URL from which the node downloads the bundle.",
    rule: "an http or https URL without a user or password; set at most one of seed and url",
    examples: ["http://depot.example.net/k0s-images.tar"],
  }),
});

export const imageBundlesSchema = boundedListSchema(MAX_IMAGE_BUNDLES, bundle)
  .optional()
  .meta({
    class: "safe",
    isSet: true,
    normal: absentIfEmpty,
    description:
      "Container image bundles (tar files, plain or compressed with gzip or zstd) that are placed on the node before k0s starts. If a bundle has neither seed nor url, `cctl cluster apply` uploads it from `images/` next to the cluster file, or you upload it with `cctl images push`.",
    rule: `at most ${MAX_IMAGE_BUNDLES} bundles`,
    examples: [[{ name: "k0s", seed: "k0s-images.tar", sha256: SHA256_EXAMPLE }]],
  });
