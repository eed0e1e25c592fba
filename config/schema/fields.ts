import * as z from "zod";
import { FINGERPRINT_PATTERN, isFingerprint } from "../../lib/core/node-address.ts";
import { findOnCalendarProblem, findWindowStart } from "../values/calendar.ts";
import { parseDuration } from "../values/duration.ts";
import { parseIp } from "../values/ip.ts";
import type { ValidationProblem } from "../messages/codes.ts";
import { invalidValueMessages } from "../messages/values.ts";
import { isDnsName, isDnsLabel } from "../values/names.ts";
import { isNormalizedPath } from "../values/device.ts";
import type { FieldClass } from "./meta.ts";

/** The JSON Schema constraints for a string field. They must never be stricter than the field's real check. */
export interface StringConstraints {
  readonly pattern?: string;
  readonly maxLength?: number;
}

/** The JSON Schema pattern for an IPv4 or IPv6 address with a prefix length. */
export const CIDR_CONSTRAINTS: StringConstraints = { pattern: "^[0-9A-Fa-f:.]+/[0-9]{1,3}$" };

/**
 * These base schemas are shared because all schemas are built at every start. For the same reason the helpers use
 * `.register()`, which avoids the copy that `.meta()` makes.
 */
const [STRING, INT] = [z.string(), z.int()];

export const toZodIssue = (problem: ValidationProblem) =>
  ({ code: "custom", message: problem.message, params: { problem } }) as const;

/**
 * Creates a non-empty string schema with a custom check, which returns a problem or undefined if the value is valid.
 */
export function checkedStringSchema(
  check: (value: string) => ValidationProblem | undefined,
  form: StringConstraints = {},
): z.ZodString {
  return STRING.superRefine((value, context) => {
    const found = value.trim() === "" ? invalidValueMessages.empty() : check(value);
    if (found !== undefined) context.addIssue(toZodIssue(found));
  }).register(z.globalRegistry, { pattern: "\\S", ...form });
}

export const nonEmptyStringSchema = checkedStringSchema(() => undefined);

export function integerRangeSchema(min: number, max: number): z.ZodInt {
  return INT.superRefine((value, context) => {
    if (value >= min && value <= max) return;
    const found = invalidValueMessages.range(min, max, value);
    context.addIssue(toZodIssue(found));
  }).register(z.globalRegistry, { minimum: min, maximum: max });
}

/** The default length limit for lists whose consumer imposes none. */
export const MAX_DOCUMENT_LIST_ENTRIES = 256;

export const boundedListSchema = <T extends z.ZodType>(maxItems: number, item: T) =>
  z
    .array(item)
    .superRefine(({ length }, context) => {
      if (length <= maxItems) return;
      const found = invalidValueMessages.tooMany(maxItems, length);
      context.addIssue(toZodIssue(found));
    })
    .register(z.globalRegistry, { maxItems });

/**
 * Creates a normalizer for a list whose order does not matter. It normalizes each entry, removes duplicates and sorts;
 * an empty list becomes undefined.
 */
export const createUnorderedListNormalizer =
  (normalize: (entry: string) => string) =>
  (list: readonly string[] = []): readonly string[] | undefined =>
    list.length === 0 ? undefined : [...new Set(list.map(normalize))].toSorted();

/** A boolean that a parsed document has only if it is true. */
export const switchSchema = z
  .boolean()
  .optional()
  .meta({ normal: (isOn?: boolean) => (isOn === true ? true : undefined) });

export const dnsLabelSchema = checkedStringSchema(
  (value) => (isDnsLabel(value) ? undefined : invalidValueMessages.label(value)),
  {
    pattern: "^[a-z0-9]([a-z0-9-]*[a-z0-9])?$",
    maxLength: 63,
  },
);

export const hostnameOrIpSchema = checkedStringSchema(
  (value) => (parseIp(value) !== undefined || isDnsName(value) ? undefined : invalidValueMessages.host(value)),
  { pattern: "^[A-Za-z0-9:][A-Za-z0-9.:-]*$", maxLength: 253 },
);

export const FINGERPRINT_EXAMPLE = "SHA256:mVq0c3J1Zk8yTn5uR7dXw4LhB9sEaP6oGtYiKf2zQjU";
/** The schema for the certificate fingerprint that identifies a node. */
export const fingerprintSchema = checkedStringSchema(
  (value) => (isFingerprint(value) ? undefined : invalidValueMessages.fingerprint()),
  {
    pattern: FINGERPRINT_PATTERN.source,
  },
);

export const onCalendarSchema = checkedStringSchema((value) => {
  const why = findOnCalendarProblem(value);
  if (why === undefined) return undefined;
  const start = findWindowStart(value);
  return start === undefined ? invalidValueMessages.calendar(why) : invalidValueMessages.window(start);
});

export const httpsUrlSchema = checkedStringSchema(
  (value) => (isUrl(value, ["https:"]) ? undefined : invalidValueMessages.httpsUrl()),
  {
    pattern: "^[Hh][Tt][Tt][Pp][Ss]:\\S+$",
  },
);
export const httpOrHttpsUrlSchema = checkedStringSchema(
  (value) => (isUrl(value, ["https:", "http:"]) ? undefined : invalidValueMessages.webUrl()),
  {
    pattern: "^[Hh][Tt][Tt][Pp][Ss]?:\\S+$",
  },
);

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
export const isSimpleHttpUrl = (value: string): boolean =>
  value.length <= 2048 &&
  /^https?:\/\/(?:\w[\w.-]*|\[[0-9a-f:.]+\])(?::[1-9]\d{0,4})?(?:\/[\w.~-]+)*\/?$/i.test(value) &&
  URL.canParse(value);

/** Normalizes a URL by lower-casing the host and removing a default port and a trailing slash. */
export const normalizeUrl = (url?: string): string | undefined => url && new URL(url).href.replace(/\/$/, "");

export const absolutePathSchema = checkedStringSchema(
  (value) => (isNormalizedPath(value) ? undefined : invalidValueMessages.absolutePath()),
  {
    pattern: "^/.*[^/]$",
  },
);

const SOURCE_EXAMPLE = {
  url: "https://seed.example.net/secrets/node-1",
  authFile: "/etc/corium/secrets/seed.token",
  waitFor: "30m",
};

/** Creates the schema for a `…From` field, which says where to fetch a secret that should not be in the document. */
export const secretSourceSchema = (what: string, fieldClass?: FieldClass) =>
  z
    .strictObject({
      url: httpsUrlSchema.optional().meta({
        class: fieldClass,
        description: "URL to fetch the secret from.",
        rule: "an https URL without a user or password; set exactly one of url and file",
        examples: ["https://seed.example.net/secrets/node-1"],
      }),
      file: absolutePathSchema.optional().meta({
        class: fieldClass,
        description: "File on the node that contains the secret.",
        rule: "an absolute path; set exactly one of url and file",
        examples: ["/etc/corium/secrets/node-1"],
      }),
      authFile: absolutePathSchema.optional().meta({
        class: fieldClass,
        description: "File on the node whose content is sent as a bearer token when fetching the URL.",
        rule: "an absolute path; only allowed with url",
        examples: ["/etc/corium/secrets/seed.token"],
      }),
      waitFor: checkedStringSchema(
        (value) => {
          const milliseconds = parseDuration(value);
          if (milliseconds === undefined) return invalidValueMessages.duration();
          return milliseconds > 0 && milliseconds <= 3_600_000 ? undefined : invalidValueMessages.waitRange();
        },
        { pattern: "^([0-9]+h)?([0-9]+m)?([0-9]+s)?$" },
      )
        .optional()
        .meta({
          class: fieldClass,
          description:
            "How long to wait for the secret to become available. If omitted, the node tries once. At first boot, the time counts from the server's first response.",
          rule: "a duration in h, m and s, in that order; greater than 0 and at most 1h",
          examples: ["90s", "15m", "1m30s"],
        }),
    })
    .optional()
    .meta({
      description: `Where to get ${what}.`,
      rule: "set exactly one of url and file",
      examples: [SOURCE_EXAMPLE, { file: "/etc/corium/secrets/node-1" }],
    });

export const absentIfEmpty = (block: object = {}): object | undefined =>
  Object.keys(block).length === 0 ? undefined : block;

/** The schema for a free-form map, which is passed through unchanged. */
export const freeFormMapSchema = z.record(z.string(), z.unknown());
