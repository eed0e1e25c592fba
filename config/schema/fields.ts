import * as z from "zod";
import { FINGERPRINT, isFingerprint } from "../../lib/core/node-address.ts";
import { calendarProblem } from "../calendar.ts";
import { cronToCalendar, isCron } from "../cron.ts";
import { parseDuration } from "../duration.ts";
import { parseIp } from "../ip.ts";
import type { Problem } from "../messages/codes.ts";
import { valueSays } from "../messages/values.ts";
import { isDnsName, isLabel } from "../names.ts";
import { isNormalPath } from "../device.ts";
import type { FieldClass } from "./meta.ts";

/** The JSON Schema constraints for a string field. They must never be stricter than the field's real check. */
export interface TextForm {
  readonly pattern?: string;
  readonly maxLength?: number;
}

/** The JSON Schema pattern for an IPv4 or IPv6 address with a prefix length. */
export const CIDR_FORM: TextForm = { pattern: "^[0-9A-Fa-f:.]+/[0-9]{1,3}$" };

/**
 * These base schemas are shared because all schemas are built at every start. For the same reason the helpers use
 * `.register()`, which avoids the copy that `.meta()` makes.
 */
const [STRING, INT] = [z.string(), z.int()];

export const issueOf = (problem: Problem) =>
  ({ code: "custom", message: problem.message, params: { problem } }) as const;

/**
 * Creates a non-empty string schema with a custom check, which returns a problem or undefined if the value is valid.
 */
export function text(check: (value: string) => Problem | undefined, form: TextForm = {}): z.ZodString {
  return STRING.superRefine((value, context) => {
    const found = value.trim() === "" ? valueSays.empty() : check(value);
    if (found !== undefined) context.addIssue(issueOf(found));
  }).register(z.globalRegistry, { pattern: "\\S", ...form });
}

export const anyText = text(() => undefined);

export function wholeNumber(min: number, max: number): z.ZodInt {
  return INT.superRefine((value, context) => {
    if (value >= min && value <= max) return;
    const found = valueSays.range(min, max, value);
    context.addIssue(issueOf(found));
  }).register(z.globalRegistry, { minimum: min, maximum: max });
}

/** The default length limit for lists whose consumer imposes none. */
export const MAX_ENTRIES = 256;

export const atMost = <T extends z.ZodType>(maxItems: number, item: T) =>
  z
    .array(item)
    .superRefine(({ length }, context) => {
      if (length <= maxItems) return;
      const found = valueSays.tooMany(maxItems, length);
      context.addIssue(issueOf(found));
    })
    .register(z.globalRegistry, { maxItems });

/**
 * Creates a normalizer for a list whose order does not matter. It normalizes each entry, removes duplicates and sorts;
 * an empty list becomes undefined.
 */
export const asSet =
  (normalize: (entry: string) => string) =>
  (list: readonly string[] = []): readonly string[] | undefined =>
    list.length === 0 ? undefined : [...new Set(list.map(normalize))].toSorted();

export const label = text((value) => (isLabel(value) ? undefined : valueSays.label(value)), {
  pattern: "^[a-z0-9]([a-z0-9-]*[a-z0-9])?$",
  maxLength: 63,
});

export const host = text(
  (value) => (parseIp(value) !== undefined || isDnsName(value) ? undefined : valueSays.host(value)),
  { pattern: "^[A-Za-z0-9:][A-Za-z0-9.:-]*$", maxLength: 253 },
);

export const FINGERPRINT_EXAMPLE = "SHA256:mVq0c3J1Zk8yTn5uR7dXw4LhB9sEaP6oGtYiKf2zQjU";
/** The schema for the certificate fingerprint that identifies a node. */
export const fingerprint = text((value) => (isFingerprint(value) ? undefined : valueSays.fingerprint()), {
  pattern: FINGERPRINT.source,
});

export const calendar = text((value) => {
  const why = calendarProblem(value);
  if (why === undefined) return undefined;
  return isCron(value) ? valueSays.cron(cronToCalendar(value)) : valueSays.calendar(why);
});

export const httpsUrl = text((value) => (isUrl(value, ["https:"]) ? undefined : valueSays.httpsUrl()), {
  pattern: "^[Hh][Tt][Tt][Pp][Ss]:\\S+$",
});
export const webUrl = text((value) => (isUrl(value, ["https:", "http:"]) ? undefined : valueSays.webUrl()), {
  pattern: "^[Hh][Tt][Tt][Pp][Ss]?:\\S+$",
});

/** Checks a URL's protocol and refuses embedded credentials, which would leak into messages and logs. */
function isUrl(value: string, protocols: readonly string[]): boolean {
  if (!URL.canParse(value) || /\s/.test(value)) return false;
  const url = new URL(value);
  return protocols.includes(url.protocol) && url.hostname !== "" && url.username === "" && url.password === "";
}

/**
 * Returns true for an http(s) URL with only a host, port and path, none of which needs quoting in a systemd environment
 * or in TOML.
 */
export const isPlainUrl = (value: string): boolean =>
  value.length <= 2048 &&
  /^https?:\/\/(?:\w[\w.-]*|\[[0-9a-f:.]+\])(?::[1-9]\d{0,4})?(?:\/[\w.~-]+)*\/?$/i.test(value) &&
  URL.canParse(value);

/** Normalizes a URL by lower-casing the host and removing a default port and a trailing slash. */
export const plainUrl = (url?: string): string | undefined => url && new URL(url).href.replace(/\/$/, "");

export const absolutePath = text((value) => (isNormalPath(value) ? undefined : valueSays.absolutePath()), {
  pattern: "^/.*[^/]$",
});

const SOURCE_EXAMPLE = {
  url: "https://seed.example.net/secrets/node-1",
  authFile: "/etc/corium/secrets/seed.token",
  waitFor: "30m",
};

/** Creates the schema for a `…From` field, which says where to fetch a secret that should not be in the document. */
export const secretSource = (what: string, fieldClass?: FieldClass) =>
  z
    .strictObject({
      url: httpsUrl.optional().meta({
        class: fieldClass,
        description: "Where the secret is fetched from.",
        rule: "https, no user or password in it; exactly one of url and file",
        examples: ["https://seed.example.net/secrets/node-1"],
      }),
      file: absolutePath.optional().meta({
        class: fieldClass,
        description: "A file on the node that holds the secret.",
        rule: "an absolute path; exactly one of url and file",
        examples: ["/etc/corium/secrets/node-1"],
      }),
      authFile: absolutePath.optional().meta({
        class: fieldClass,
        description: "A file on the node whose content is sent along as bearer token.",
        rule: "an absolute path; only with url",
        examples: ["/etc/corium/secrets/seed.token"],
      }),
      waitFor: text(
        (value) => {
          const milliseconds = parseDuration(value);
          if (milliseconds === undefined) return valueSays.duration();
          return milliseconds > 0 && milliseconds <= 3_600_000 ? undefined : valueSays.waitRange();
        },
        { pattern: "^([0-9]+h)?([0-9]+m)?([0-9]+s)?$" },
      )
        .optional()
        .meta({
          class: fieldClass,
          description: "How long to wait until it is there. Absent: one attempt.",
          rule: "h, m and s in this order, above 0, at most 1h",
          examples: ["90s", "15m", "1m30s"],
        }),
    })
    .optional()
    .meta({
      description: `Where ${what} is fetched from.`,
      rule: "exactly one of url and file",
      examples: [SOURCE_EXAMPLE, { file: "/etc/corium/secrets/node-1" }],
    });

export const absentIfEmpty = (block: object = {}): object | undefined =>
  Object.keys(block).length === 0 ? undefined : block;

/** The schema for a free-form map, which is passed through unchanged. */
export const freeMap = z.record(z.string(), z.unknown());
