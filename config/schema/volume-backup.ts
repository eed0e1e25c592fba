import * as z from "zod";
import type { ValidationProblem } from "../messages/codes.ts";
import { volumeBackupValidationMessages as messages } from "../messages/volume-backup.ts";
import {
  absolutePathSchema,
  boundedListSchema,
  checkedStringSchema,
  integerRangeSchema,
  MAX_DOCUMENT_LIST_ENTRIES,
} from "./fields.ts";

const CLAIM = /^[a-z0-9*-]{1,63}\/[a-z0-9.*-]{1,253}$/;

const findClaimProblem = (name: string): ValidationProblem | undefined =>
  CLAIM.test(name) ? undefined : messages.invalidClaim(name);

/** A pattern of wildcards alone would leave every file out. */
const findPatternProblem = (pattern: string): ValidationProblem | undefined =>
  /[^*?/]/.test(pattern) && !/\p{Cc}|^!|(^|\/)\.\.?(\/|$)/u.test(pattern) && pattern.length <= 1024
    ? undefined
    : messages.invalidFilePattern(pattern);

const filePatterns = boundedListSchema(MAX_DOCUMENT_LIST_ENTRIES, checkedStringSchema(findPatternProblem));

const excludeFiles = (description: string) =>
  filePatterns.optional().meta({
    class: "host",
    isSet: true,
    description,
    rule: "names or paths with *, ? and **; a leading / means the top of the volume, and other patterns match at any depth",
    examples: [["*.tmp", "/cache"]],
  });

const override = z.strictObject({
  name: checkedStringSchema((name) => (name.startsWith("/") ? undefined : findClaimProblem(name))).meta({
    class: "host",
    description: "The claims or the named directory that this entry is for.",
    rule: "NAMESPACE/CLAIM, where * matches any part of a name, or an entry of directories",
    examples: ["shop/data-db-*"],
  }),
  consistency: z
    .enum(["live", "paused"])
    .optional()
    .meta({ class: "host", description: "Replaces backup.volumes.consistency.", examples: ["live"] }),
  maxPauseSeconds: integerRangeSchema(1, 600)
    .optional()
    .meta({ class: "host", description: "Replaces backup.volumes.maxPauseSeconds.", rule: "1 to 600", examples: [60] }),
  excludeFiles: excludeFiles("Files and directories to leave out in addition to backup.volumes.excludeFiles."),
});

export const volumeBackupSchema = z
  .strictObject({
    enabled: z
      .boolean()
      .optional()
      .meta({
        class: "host",
        // A parsed document has this block only while volumes are copied.
        normal: () => undefined,
        description:
          "Whether to copy the volumes. Default: true on a node that has volumes and a destination for them, which is backup.s3 or backup.volumes.path.",
        rule: "with false, the other fields of backup.volumes are ignored",
        examples: [false],
      }),
    path: absolutePathSchema.optional().meta({
      class: "host",
      description: "Directory that receives the copies. Default: they go to backup.s3.",
      rule: "an absolute path on a disk, outside the directories that are backed up; required without backup.s3",
      examples: ["/srv/backups"],
    }),
    directories: z
      .array(absolutePathSchema)
      .optional()
      .meta({
        class: "host",
        isSet: true,
        description: "Directories to back up in addition to the node's volumes, such as those of hostPath mounts.",
        rule: "absolute paths that overlap neither each other, the volumes, nor the directories of k0s and Corium",
        examples: [["/srv/data/uploads"]],
      }),
    consistency: z
      .enum(["live", "paused"])
      .default("paused")
      .meta({
        class: "host",
        description:
          "With paused, a volume's pods are frozen while its last changes are copied, so the copy is from one point in time. With live, pods keep running, and the copy of a database may be unusable.",
        examples: ["live"],
      }),
    maxPauseSeconds: integerRangeSchema(1, 600)
      .default(20)
      .meta({
        class: "host",
        description: "Longest pause of a volume's pods. After it, the pods resume and the copy of that volume fails.",
        rule: "1 to 600",
        examples: [60],
      }),
    exclude: boundedListSchema(
      MAX_DOCUMENT_LIST_ENTRIES,
      checkedStringSchema(findClaimProblem, { pattern: CLAIM.source }),
    )
      .optional()
      .meta({
        class: "host",
        isSet: true,
        description: "Claims that are not backed up. They start empty after a restore.",
        rule: "NAMESPACE/CLAIM, where * matches any part of a name",
        examples: [["monitoring/metrics", "shop/cache-*"]],
      }),
    excludeFiles: excludeFiles("Files and directories to leave out of every copy."),
    overrides: boundedListSchema(MAX_DOCUMENT_LIST_ENTRIES, override)
      .optional()
      .meta({
        class: "host",
        description: "Settings for single claims or named directories. The first entry that matches applies.",
        examples: [[{ name: "shop/photos", consistency: "live" }]],
      }),
    beforeChange: z
      .boolean()
      .optional()
      .meta({
        class: "host",
        description:
          "Whether an apply first copies the volumes of each add-on or manifest stack that it changes, so that you can go back with the data. If a copy fails, nothing changes. Default: true.",
        examples: [false],
      }),
    keep: integerRangeSchema(1, 10_000)
      .optional()
      .meta({
        class: "host",
        description: "Number of copies to keep of each volume and directory. Default: backup.keep.",
        rule: "1 to 10000",
        examples: [30],
      }),
  })
  .optional()
  .meta({
    description: "Backups of the data in this node's volumes and in other directories, made with restic.",
    examples: [{ path: "/srv/backups", directories: ["/srv/data/uploads"] }],
  });
