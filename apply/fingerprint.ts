import { createHmac } from "node:crypto";
import { SECRET_PATTERNS } from "../config/schema/table.ts";
import { maskQueries, SECRET_LIKE } from "../lib/core/secret.ts";

/** Fields of the document that hold a secret themselves (not a source of one). */
const SECRET_FIELDS = new Set(SECRET_PATTERNS.map((pattern) => pattern.split(".").at(-1)));

/** Keyed: a VRRP password of eight characters would be guessed from a plain hash within minutes. */
export function fingerprint(key: string, secret: string): string {
  return `hmac-sha256:${createHmac("sha256", key).update(secret).digest("hex").slice(0, 16)}`;
}

function replaceTexts(value: unknown, name: string, replace: (text: string, name: string) => string): unknown {
  if (typeof value === "string") return replace(value, name);
  if (Array.isArray(value)) return value.map((item) => replaceTexts(item, name, replace));
  if (typeof value !== "object" || value === null) return value;
  return Object.fromEntries(Object.entries(value).map(([inner, item]) => [inner, replaceTexts(item, inner, replace)]));
}

const withoutQueries = (text: string, key: string): string => maskQueries(text, (query) => fingerprint(key, query));

/** For hashing: exactly the secrets of the schema become fingerprints; `name` is the field that holds the value. */
export function withSecretFingerprints(value: unknown, name: string, key: string): unknown {
  // A `password` among the values of a chart is none of the schema, and recorded hashes were made with its text.
  const hasPassword = name === "password" || name === "registries";
  const isSecret = (field: string): boolean => (field === "password" ? hasPassword : SECRET_FIELDS.has(field));
  return replaceTexts(value, name, (text, field) => (isSecret(field) ? fingerprint(key, text) : text));
}

/** For showing: whatever looks like a secret becomes a fingerprint too. */
export const withFingerprints = (value: unknown, name: string, key: string): unknown =>
  replaceTexts(value, name, (text, field) =>
    SECRET_FIELDS.has(field) || SECRET_LIKE.test(field) ? fingerprint(key, text) : withoutQueries(text, key),
  );

/** A line `password: …` in rendered YAML, for a diff. */
const SECRET_LINE = /^([ \t]*(?:- )*"?([\w.-]+)"?: )(\S.*)$/gm;

/** Rendered text as a diff may show it. */
export function maskText(text: string, key: string): string {
  return withoutQueries(text, key).replace(SECRET_LINE, (line, head: string, name: string, value: string) =>
    SECRET_LIKE.test(name) && !value.startsWith('"<secret:') ? `${head}${fingerprint(key, value)}` : line,
  );
}
