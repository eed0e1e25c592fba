/** The passwords of proxy and registries in rendered files: what stands for them, how they are filled in, and read back. Pure. */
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

const pairOf = (block: string, { user = "", password }: Login): string =>
  `${encodeURIComponent(user)}:<secret:${block}.${password === undefined ? "passwordFrom" : "password"}>`;

/** What stands before the host of an address. `block`: the path of the fields. */
export const loginInUrl = (block: string, login: Login): string =>
  login.user === undefined ? "" : `${pairOf(block, login)}@`;

/** What follows `Basic`. */
export const basicLogin = (block: string, login: Login): string => `base64(${pairOf(block, login)})`;

const IN_URL = /<secret:([^>]+)>/g;
const IN_HEADER = /base64\(([^:\s]*):<secret:([^>]+)>\)/g;

export const isPasswordField = (field: string): boolean => /^(?:proxy\.|registries\[)/.test(field);

export const passwordFields = (document: Document): readonly SecretField[] =>
  secretFields(document).filter(({ path }) => isPasswordField(path));

/** The fields whose passwords this file holds. The same words in a user's manifest are only text. */
export const passwordsIn = ({ path, content }: RenderedFile): readonly string[] =>
  path === PROXY_FILE || path.startsWith(`${REGISTRIES_FOLDER}/`)
    ? [...content.matchAll(IN_URL)].map(([, field = ""]) => field)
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
      ? file.content.replace(IN_URL, (_, field: string) => encodeURIComponent(password(field)))
      : file.content.replace(IN_HEADER, (_, user: string, field: string) =>
          Buffer.from(`${decodeURIComponent(user)}:${password(field)}`).toString("base64"),
        );
  return ok({ ...file, content });
}

/** The file in which the password of this field is the first. */
export function homeOf(field: string): string {
  const host = /^registries\[(.+)\]/.exec(field)?.[1];
  return host === undefined ? PROXY_FILE : hostsFile(host);
}

/** From the text of that file as it is on the node. */
export function storedPassword(path: string, text: string): string | undefined {
  if (path === PROXY_FILE) {
    const encoded = /^HTTPS?_PROXY="\w+:\/\/[^:@]*:([^@]+)@/m.exec(text)?.[1];
    return encoded === undefined ? undefined : (new URLSearchParams(`=${encoded}`).get("") ?? undefined);
  }
  const [own = ""] = text.split("\n[");
  const pair = Buffer.from(/^header\.Authorization = "Basic (.+)"$/m.exec(own)?.[1] ?? "", "base64").toString();
  return pair.includes(":") ? pair.slice(pair.indexOf(":") + 1) : undefined;
}

/** Whether one of the changes is of this password or of its source, or is the whole entry that it stands in. */
export const changesPassword = (changes: readonly { readonly path: string }[], field: string): boolean =>
  changes.some(({ path }) => path === field || path.startsWith(`${field}.`) || field.startsWith(`${path}.`));
