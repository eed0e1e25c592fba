import * as z from "zod";
import { onCalendarSchema, httpsUrlSchema } from "./fields.ts";

/** Writing this schedule explicitly is the same as omitting it: each machine picks its own time of day. */
export const DEFAULT_UPGRADE_SCHEDULE = "daily";

export const upgradesSchema = z
  .strictObject({
    automatic: z
      .enum(["none", "download", "apply"])
      .default("none")
      .meta({
        class: "host",
        description: "What the node does by itself with a newer release: download stages it, apply also starts it.",
        examples: ["download"],
      }),
    mode: z
      .enum(["self", "external"])
      .optional()
      .meta({
        class: "host",
        normal: (mode?: string) => (mode === "self" ? undefined : mode),
        description:
          "Who looks after versions. external: the node says what it would take, and takes it only when told. Default: self.",
        examples: ["external"],
      }),
    schedule: onCalendarSchema.default(DEFAULT_UPGRADE_SCHEDULE).meta({
      class: "host",
      description: "When it looks. daily is at a time of the machine's own between 0:00 and 4:00.",
      rule: "OnCalendar (systemd.time(7)), no cron; only with automatic or mode external",
      examples: ["Sun 04:00"],
    }),
    source: z
      .strictObject({
        url: httpsUrlSchema.meta({
          class: "host",
          description: "The folder that holds index.json and the bundles.",
          rule: "https, no user or password in it",
          examples: ["https://releases.example.net/corium"],
        }),
      })
      .optional()
      .meta({
        description: "Where it looks. The image has no source of its own: without one nothing is looked for.",
        examples: [{ url: "https://releases.example.net/corium" }],
      }),
  })
  .meta({
    description: "Upgrades of the system.",
    examples: [
      { automatic: "download", schedule: "Sun 04:00", source: { url: "https://releases.example.net/corium" } },
    ],
  });
