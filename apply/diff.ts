/** Formats unified diffs of rendered files with the secrets masked. */
import { createTwoFilesPatch } from "diff";
import { type Document, isMap, isScalar, parseAllDocuments, visit } from "yaml";
import { K0S_MANIFESTS_DIR } from "../k0s/paths.ts";
import { fingerprintSecret, maskSecretsInText } from "./fingerprint.ts";

const SECRET_DATA = ["data", "stringData"] as const;
/** The limit can be high because parsing the document has already refused manifests that expand without bound. */
const MAX_ALIASES = 100_000;

/** Masks all values of a Kubernetes Secret, whatever their keys are called. */
function maskManifest(text: string, key: string): string {
  // Only an escape sequence can spell the kind `Secret` in another way.
  if (!/Secret|\\/.test(text)) return text;
  const documents = parseAllDocuments(text, { uniqueKeys: false });
  const secrets = documents.filter((document) => document.get("kind") === "Secret");
  if (secrets.length === 0) return text;
  for (const document of secrets) {
    if (hasAlias(document)) {
      maskAliased(document, key);
      continue;
    }
    for (const field of SECRET_DATA) {
      const data = document.get(field);
      if (!isMap(data)) continue;
      for (const pair of data.items) {
        const value = isScalar(pair.value) ? String(pair.value.value) : JSON.stringify(pair.value);
        pair.value = document.createNode(fingerprintSecret(key, value));
      }
    }
  }
  return documents.map(String).join("");
}

function hasAlias(document: Document): boolean {
  let found = false;
  visit(document, {
    Alias: () => {
      found = true;
      return visit.BREAK;
    },
  });
  return found;
}

/**
 * Expands the aliases and masks the Secret's values wherever they appear, because an alias can copy a value into or out
 * of the Secret's data.
 */
function maskAliased(document: Document, key: string): void {
  const plain = document.toJS({ maxAliasCount: MAX_ALIASES }) as Readonly<Record<string, unknown>>;
  const values = new Set(SECRET_DATA.flatMap((field) => Object.values(plain[field] ?? {}).map(String)));
  const masked = (value: unknown): unknown => {
    if (Array.isArray(value)) return value.map(masked);
    if (typeof value === "object" && value !== null)
      return Object.fromEntries(Object.entries(value).map(([name, each]) => [name, masked(each)]));
    return values.has(String(value)) ? fingerprintSecret(key, String(value)) : value;
  };
  document.contents = document.createNode(masked(plain), { aliasDuplicateObjects: false });
}

const maskFile = (path: string, text: string, key: string): string =>
  maskSecretsInText(path.startsWith(`${K0S_MANIFESTS_DIR}/`) ? maskManifest(text, key) : text, key);

/** The most added or removed lines that the diff searches for. The search takes quadratic time. */
const MAX_EDIT_LENGTH = 3000;

/** Formats a whole file as one removed or added hunk, for files that differ too much to diff. */
function wholeHunk(sign: "-" | "+", text: string): string {
  if (text === "") return "";
  const lines = text.replace(/\n$/, "").split("\n");
  const range = sign === "-" ? `-1,${lines.length} +0,0` : `-0,0 +1,${lines.length}`;
  const end = text.endsWith("\n") ? "" : "\\ No newline at end of file\n";
  return `@@ ${range} @@\n${lines.map((line) => `${sign}${line}\n`).join("")}${end}`;
}

/**
 * Formats a unified diff with secrets masked. Pass undefined for a file that does not exist. Paths are in git's style
 * and there are no timestamps, so equal input gives equal output.
 */
export function formatMaskedDiff(
  path: string,
  old: string | undefined,
  next: string | undefined,
  fingerprintKey: string,
): string {
  const names = [old === undefined ? "/dev/null" : `a${path}`, next === undefined ? "/dev/null" : `b${path}`] as const;
  const before = old === undefined ? "" : maskFile(path, old, fingerprintKey);
  const after = next === undefined ? "" : maskFile(path, next, fingerprintKey);
  const text =
    createTwoFilesPatch(...names, before, after, "", "", { context: 3, maxEditLength: MAX_EDIT_LENGTH }) ??
    `--- ${names[0]}\n+++ ${names[1]}\n${wholeHunk("-", before)}${wholeHunk("+", after)}`;
  return text.replace(/^=+\n/, "").replace(/^((?:---|\+\+\+) .*)\t$/gm, "$1");
}
