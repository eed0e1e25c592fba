/**
 * Pure functions that write placeholders for proxy and registry passwords into rendered files, fill them in, and read
 * the passwords back.
 */
import type { Document } from "../../config/document.ts";
import { type SecretField, secretFields } from "../../config/secrets.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { RenderedFile } from "../../lib/core/rendered.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import type { Secret } from "../../lib/core/secret.ts";

export const OUTBOUND_FOLDER = "/etc/corium/outbound";
export const PROXY_FILE = `${OUTBOUND_FOLDER}/proxy.env`;
export const REGISTRIES_FOLDER = "/etc/k0s/registries";
export const hostsFile = (host: string): string => `${REGISTRIES_FOLDER}/${host}/hosts.toml`;

type Login = Pick<NonNullable<Document["proxy"]>, "user" | "password">;

const credentialsTemplate = (block: string, { user = "", password }: Login): string =>
  `${encodeURIComponent(user)}:<secret:${block}.${password === undefined ? "passwordFrom" : "password"}>`;

/**
 * Renders the `user:password@` part of a URL, with a placeholder for the password. `block` is the document path of the
 * login fields.
 */
export const loginInUrl = (block: string, login: Login): string =>
  login.user === undefined ? "" : `${credentialsTemplate(block, login)}@`;

/** Renders a placeholder for the credentials that follow `Basic` in an Authorization header. */
export const basicLogin = (block: string, login: Login): string => `base64(${credentialsTemplate(block, login)})`;

const PLACEHOLDER_PATTERN = /<secret:([^>]+)>/g;
const BASIC_AUTH_PATTERN = /base64\(([^:\s]*):<secret:([^>]+)>\)/g;

export const isPasswordField = (field: string): boolean => /^(?:proxy\.|registries\[)/.test(field);

export const passwordFields = (document: Document): readonly SecretField[] =>
  secretFields(document).filter(({ path }) => isPasswordField(path));

/**
 * Lists the document fields whose password placeholders are in this file. The same text in a user's manifest is not a
 * placeholder.
 */
export const passwordsIn = ({ path, content }: RenderedFile): readonly string[] =>
  path === PROXY_FILE || path.startsWith(`${REGISTRIES_FOLDER}/`)
    ? [...content.matchAll(PLACEHOLDER_PATTERN)].map(([, field = ""]) => field)
    : [];

export function fillPasswords(
  file: RenderedFile,
  secrets: ReadonlyMap<string, Secret>,
): Result<RenderedFile, AppError> {
  const fields = passwordsIn(file);
  if (fields.length === 0) return ok(file);
  const missing = fields.find((field) => !secrets.has(field));
  if (missing !== undefined) return fail("secret-missing", `the secret of ${missing} is not known`);
  const password = (field: string): string => secrets.get(field)?.reveal().trim() ?? "";
  const content =
    file.path === PROXY_FILE
      ? file.content.replace(PLACEHOLDER_PATTERN, (_, field: string) => encodeURIComponent(password(field)))
      : file.content.replace(BASIC_AUTH_PATTERN, (_, user: string, field: string) =>
          Buffer.from(`${decodeURIComponent(user)}:${password(field)}`).toString("base64"),
        );
  return ok({ ...file, content });
}

/** Returns the file from which this field's password can be read back, which is the one where it appears first. */
export function homeOf(field: string): string {
  const host = /^registries\[(.+)\]/.exec(field)?.[1];
  return host === undefined ? PROXY_FILE : hostsFile(host);
}

/** Extracts the password from the text of a proxy or registry file as it is on the node. */
export function storedPassword(path: string, text: string): string | undefined {
  if (path === PROXY_FILE) {
    const encoded = /^HTTPS?_PROXY="\w+:\/\/[^:@]*:([^@]+)@/m.exec(text)?.[1];
    return encoded === undefined ? undefined : (new URLSearchParams(`=${encoded}`).get("") ?? undefined);
  }
  const [firstSection = ""] = text.split("\n[");
  const pair = Buffer.from(
    /^header\.Authorization = "Basic (.+)"$/m.exec(firstSection)?.[1] ?? "",
    "base64",
  ).toString();
  return pair.includes(":") ? pair.slice(pair.indexOf(":") + 1) : undefined;
}

/** Returns true if any change affects this password, its source, or the whole entry that contains it. */
export const changesPassword = (changes: readonly { readonly path: string }[], field: string): boolean =>
  changes.some(({ path }) => path === field || path.startsWith(`${field}.`) || field.startsWith(`${path}.`));
