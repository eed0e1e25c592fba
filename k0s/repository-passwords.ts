/**
 * Pure functions for the passwords of chart repositories in k0s.yaml. A password is quoted twice, because k0s pastes it
 * verbatim into YAML. A comment names its field, so that it can be read back when its source is gone.
 */
import { parseJson } from "../lib/core/json.ts";
import { quoteYamlString } from "./yaml.ts";

/** The indentation is that of a repository's fields. A chart's values are indented further. */
const PLACEHOLDER_LINE = /^( {10}password: )"<secret:(addons\[[^>\s]+)>"$/gm;
const FILLED_LINE = /^( {10}password: )(".*") # (addons\[\S+)$/gm;

export const isRepositoryPasswordField = (field: string): boolean =>
  /^addons\[[^\]]+\]\.repository\.password/.test(field);

export const listRepositoryPasswordPlaceholders = (config: string): readonly string[] =>
  [...config.matchAll(PLACEHOLDER_LINE)].map((match) => match[2] ?? "");

export const fillRepositoryPasswords = (config: string, passwordOf: (field: string) => string): string =>
  config.replace(
    PLACEHOLDER_LINE,
    (_, key: string, field: string) => `${key}${quoteYamlString(quoteYamlString(passwordOf(field)))} # ${field}`,
  );

function unquote(text: string): string {
  const value = parseJson(text);
  return typeof value === "string" ? value : text;
}

/** Returns the passwords in a node's k0s.yaml by their document field. */
export const parseRepositoryPasswords = (config: string): ReadonlyMap<string, string> =>
  new Map([...config.matchAll(FILLED_LINE)].map((match) => [match[3] ?? "", unquote(unquote(match[2] ?? ""))]));

/** Puts the placeholder back for each password that `isKnown` accepts. */
export const unfillRepositoryPasswords = (
  config: string,
  isKnown: (field: string, password: string) => boolean,
): string =>
  config.replace(FILLED_LINE, (line, key: string, quoted: string, field: string) =>
    isKnown(field, unquote(unquote(quoted))) ? `${key}"<secret:${field}>"` : line,
  );
