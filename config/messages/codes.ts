/**
 * Lists every code that a document finding can have. The codes are a public contract (docs/reference/findings.md is
 * generated from them), so never change the meaning of one.
 */
export const FINDING_CODES = {
  unreadable: { severity: "error", meaning: "the file is not there or cannot be read" },
  "not-yaml": { severity: "error", meaning: "the text cannot be read as one YAML 1.2 document" },
  "no-configuration": { severity: "error", meaning: "the text is YAML, but holds no corium configuration" },
  "duplicate-key": { severity: "error", meaning: "a key is given twice in one map" },
  "unknown-key": { severity: "error", meaning: "the schema has no such key here" },
  missing: { severity: "error", meaning: "something required is not given" },
  type: { severity: "error", meaning: "the value is of the wrong kind: text for a number, a list for a map" },
  value: { severity: "error", meaning: "the value is of the right kind, but not one that can be used" },
  template: { severity: "error", meaning: "a template that nobody has filled in stands where a value belongs" },
  conflict: { severity: "error", meaning: "two things in the document contradict each other" },
  reference: { severity: "error", meaning: "something is named that the document does not declare" },
  role: { severity: "error", meaning: "this role does not have this" },
  expired: { severity: "error", meaning: "a certificate is outside its time of validity, by the clock given" },
  compromised: { severity: "error", meaning: "a private key stands where only a certificate belongs" },
  "number-form": { severity: "warning", meaning: "a number is written in a form that YAML 1.1 reads otherwise" },
  "ambiguous-text": { severity: "warning", meaning: "text that other programs read as a boolean or a number" },
  "host-bits": { severity: "warning", meaning: "a range has host bits, which are masked" },
  repeated: { severity: "warning", meaning: "the same thing stands twice in one list" },
  "unstable-device": { severity: "warning", meaning: "a device name that may belong to another disk at the next boot" },
  "other-server": { severity: "warning", meaning: "the join token names another server than the endpoint" },
  "unlisted-version": { severity: "warning", meaning: "a Kubernetes version that this release does not list" },
  "foreign-keys": { severity: "warning", meaning: "keys of a cloud-config that nobody carries out on this image" },
  "read-as-comment": { severity: "warning", meaning: "text that the program it is for takes for a comment" },
  "not-yet": { severity: "warning", meaning: "something that this release does not do yet" },
  "more-problems": {
    severity: "warning",
    meaning: "so many findings more that are not shown; an error if one of them is",
  },
  "no-recipients": { severity: "warning", meaning: "backups are asked for, with no key to encrypt them to" },
  "no-value": { severity: "warning", meaning: "a key is written without a value, and is as good as not there" },
  "node-refuses": { severity: "warning", meaning: "something that a node refuses when it is to carry it out" },
  "no-effect": { severity: "warning", meaning: "something that does nothing for this role" },
  "no-source": { severity: "warning", meaning: "releases are to be looked for, and nothing says where" },
  "no-dns": { severity: "warning", meaning: "the links have only fixed addresses, and no DNS server is set" },
  overruled: { severity: "warning", meaning: "a field does nothing, because another one decides" },
} as const satisfies Readonly<Record<string, { readonly severity: "error" | "warning"; readonly meaning: string }>>;

export type FindingCode = keyof typeof FINDING_CODES;

/** A validation finding that has no path or position yet. */
export interface ValidationProblem {
  readonly code: FindingCode;
  readonly message: string;
  readonly hint?: string;
}

export const problem = (code: FindingCode, message: string, hint?: string): ValidationProblem =>
  hint === undefined ? { code, message } : { code, message, hint };

/**
 * Quotes user input for a message, truncated so that a pasted file does not fill the screen. A misindented line can
 * carry a secret into another field, so only the first line is shown and anything after a secret's field name is
 * masked. Words that look like base64 are masked too, in case a token or key was pasted into the wrong field.
 */
export function quoteUserText(text: string): string {
  // Truncate first, because the pattern below backtracks heavily on long runs of spaces. Longer text is never shown
  // anyway.
  const start = text.slice(0, 200);
  const line = start.replace(/\n[^]*/, "…");
  const safe = line.replace(/((?:token|pass|passphrase|key)["']?\s*[:\s]\s*)\S[^]*/i, "$1…");
  // Mask the `ID.SECRET` bootstrap token that a join token contains.
  const withoutTokens = safe.replace(/\b[a-z0-9]{6}\.[a-z0-9]{16}\b/g, "…");
  // Mask `user:password@` in a URL, with or without a scheme.
  const withoutCredentials = withoutTokens.replace(/(:\/\/|^(?=[^\s:]+:(?!\/\/)))\S*@(?!sha256:)/g, "$1…@");
  const shown = withoutCredentials.replace(ENCODED_WORD, (word) => (isEncoded(word) ? "…" : word));
  return JSON.stringify(shown.length <= 60 ? shown : `${shown.slice(0, 56)}…`);
}

const ENCODED_WORD = /[A-Za-z0-9+/=]{32,}/g;

/**
 * Treats 32 bytes in base64 or hexadecimal as a key, as well as any word that mixes upper case, lower case and digits.
 */
const isEncoded = (word: string): boolean =>
  /[A-Za-z0-9+/]{43}=|(?<![0-9A-Za-z])[0-9A-Fa-f]{64}(?![0-9A-Za-z])/.test(word) ||
  [/[A-Z]/, /[a-z]/, /\d/].every((kind) => kind.test(word));

/** Returns true if the text contains a word that looks like an encoded key, which messages must not show. */
export const looksLikeSecretKey = (text: string): boolean => (text.match(ENCODED_WORD) ?? []).some(isEncoded);

export const formatAlternatives = (values: readonly (string | number)[]): string =>
  values.length < 2 ? values.join("") : `${values.slice(0, -1).join(", ")} or ${values.at(-1)}`;
