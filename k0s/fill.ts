import { type AppError, fail } from "../lib/core/app-error.ts";
import type { RenderedFile } from "../lib/core/rendered.ts";
import { ok, type Result } from "../lib/core/result.ts";
import { Secret } from "../lib/core/secret.ts";
import { K0S_CONFIG_PATH, K0S_JOIN_TOKEN_PATH } from "./paths.ts";
import { quoteYamlString } from "./yaml.ts";

/**
 * The only secret fields that are filled into k0s's files. The same placeholder text in a manifest or in chart values
 * is left as it is.
 */
const SECRET_FIELDS = /^(?:ha\.authPass(?:From)?|join\.token(?:From)?)$/;

/**
 * Replaces the secret placeholders in k0s.yaml or the join token file with their values. Any other file is returned
 * unchanged.
 */
export function fillK0sSecrets(
  file: RenderedFile,
  secrets: ReadonlyMap<string, Secret>,
): Result<RenderedFile, AppError> {
  if (file.path !== K0S_CONFIG_PATH && file.path !== K0S_JOIN_TOKEN_PATH) return ok(file);
  const missing: string[] = [];
  const replaceWith = (write: (secret: string) => string) => (placeholder: string, field: string) => {
    if (!SECRET_FIELDS.test(field)) return placeholder;
    const secret = secrets.get(field);
    if (secret === undefined) missing.push(field);
    return secret === undefined ? placeholder : write(secret.reveal());
  };
  // A password may hold quotes and backslashes, so it is inserted as a whole YAML scalar. Whitespace is stripped from a
  // token: base64 has none, but mail programs wrap lines and files end in a newline.
  const content =
    file.path === K0S_CONFIG_PATH
      ? file.content.replace(
          /"<secret:([^>]+)>"/g,
          replaceWith((pass) => quoteYamlString(pass.trim())),
        )
      : file.content.replace(
          /<secret:([^>]+)>/g,
          replaceWith((token) => token.replace(/\s+/g, "")),
        );
  const [first] = missing;
  if (first !== undefined) return fail("secret-missing", `the secret value of ${first} is not available`);
  return ok({ ...file, content });
}

const escapeRegExp = (text: string): string => text.replace(/[.*+?^${}()|[\]\\]/g, "\\$&");

/** Removes the strings of secret content from a tool's output, also in base64, as a chart puts them into a Secret. */
export function redactSecretStrings(text: string, strings: readonly string[]): string {
  const forms = strings.flatMap((each) => [each, Buffer.from(each).toString("base64"), ...listLongLines(each)]);
  // A string that is part of a longer one must not break that one up.
  const longestFirst = [...new Set(forms)].toSorted((a, b) => b.length - a.length);
  return redactKnownSecrets(text, new Map(longestFirst.map((form) => [form, new Secret("file", form)])));
}

const listLongLines = (text: string): readonly string[] => text.split(/\s*\n\s*/).filter(({ length }) => length >= 8);

/** Removes the given secrets from a tool's output, both in plain form and as escaped in YAML. */
export function redactKnownSecrets(text: string, secrets: ReadonlyMap<string, Secret>): string {
  let masked = text;
  for (const secret of secrets.values()) {
    for (const form of new Set([secret.reveal(), quoteYamlString(secret.reveal()).slice(1, -1)])) {
      if (form === "") continue;
      // A short secret is masked only as a whole word, or most of the text would be masked.
      const pattern = form.length < 4 ? `(?<![\\w])${escapeRegExp(form)}(?![\\w])` : escapeRegExp(form);
      masked = masked.replace(new RegExp(pattern, "g"), () => secret.toString());
    }
  }
  return masked;
}
