/**
 * Lists every code that a document finding can have. The codes are a public contract (docs/reference/findings.md is
 * generated from them), so never change the meaning of one.
 */
import type { Severity } from "../../lib/core/finding.ts";

export const DOCUMENT_FINDING_CODES = {
  unreadable: { severity: "error", meaning: "the file does not exist or cannot be read" },
  "not-yaml": { severity: "error", meaning: "the file cannot be parsed as a single YAML 1.2 document" },
  "no-configuration": { severity: "error", meaning: "the file is valid YAML, but contains no corium configuration" },
  "duplicate-key": { severity: "error", meaning: "a key appears twice in the same map" },
  "unknown-key": { severity: "error", meaning: "the schema does not allow this key here" },
  missing: { severity: "error", meaning: "a required field or value is missing" },
  type: {
    severity: "error",
    meaning: "the value has the wrong type, such as a string instead of a number or a list instead of a map",
  },
  value: { severity: "error", meaning: "the value has the right type, but is invalid" },
  template: { severity: "error", meaning: "the value is an unrendered template placeholder" },
  "encrypted-file": { severity: "error", meaning: "the file is still encrypted, for example with SOPS" },
  conflict: { severity: "error", meaning: "two settings in the document conflict" },
  reference: { severity: "error", meaning: "the value refers to something that the document does not declare" },
  role: { severity: "error", meaning: "the setting is not allowed for this node's role" },
  expired: {
    severity: "error",
    meaning: "a certificate has expired or is not valid yet, according to the clock used for validation",
  },
  compromised: {
    severity: "error",
    meaning: "the document has a private key where only a certificate or public key belongs",
  },
  "number-form": { severity: "warning", meaning: "a number is written in a form that YAML 1.1 parses differently" },
  "ambiguous-text": {
    severity: "warning",
    meaning: "other programs may interpret this string as a boolean or a number",
  },
  "split-value": {
    severity: "error",
    sparesRunning: true,
    meaning: "a comma splits what seems to be one value into several list entries",
  },
  "host-bits": { severity: "warning", meaning: "an IP range has host bits set, which are ignored" },
  repeated: { severity: "warning", meaning: "a list contains the same entry twice" },
  "unstable-device": {
    severity: "error",
    sparesRunning: true,
    meaning: "the device name may refer to a different disk after a reboot",
  },
  "other-server": { severity: "warning", meaning: "the server in the join token differs from the cluster endpoint" },
  "unlisted-version": {
    severity: "warning",
    meaning: "this release does not list the Kubernetes version as supported",
  },
  "foreign-keys": {
    severity: "warning",
    meaning: "the cloud-config has keys that are ignored, because this image does not run cloud-init",
  },
  "read-as-comment": {
    severity: "error",
    sparesRunning: true,
    meaning: "the program that receives the value treats it as a comment",
  },
  "not-yet": { severity: "error", sparesRunning: true, meaning: "the setting is not supported" },
  "more-problems": {
    severity: "warning",
    meaning: "further findings were omitted; this is an error if any of them is an error",
  },
  "unfilled-secret": {
    severity: "error",
    sparesRunning: true,
    meaning: "a secret is an unfilled variable or still encrypted",
  },
  "unfilled-value": {
    severity: "error",
    sparesRunning: true,
    meaning: "a value has an unfilled variable or is still encrypted",
  },
  "missing-file": { severity: "warning", meaning: "a chart file is not on this computer" },
  "example-key": { severity: "warning", meaning: "a backup key is an example from the manual" },
  "same-disk": { severity: "warning", meaning: "backups are stored on the disk that holds their data" },
  unencrypted: { severity: "error", sparesRunning: true, meaning: "a setting moves data off an encrypted volume" },
  encoding: { severity: "error", meaning: "the file is neither UTF-8 nor UTF-16 with a byte order mark" },
  "no-value": { severity: "error", sparesRunning: true, meaning: "a key has no value" },
  "node-refuses": {
    severity: "error",
    sparesRunning: true,
    meaning: "a node will refuse to apply this setting",
  },
  "no-effect": { severity: "warning", meaning: "the setting has no effect on this node, usually because of its role" },
  "no-source": {
    severity: "error",
    sparesRunning: true,
    meaning: "the node is set to check for new releases, but no release source is configured",
  },
  "schedule-window": {
    severity: "error",
    sparesRunning: true,
    meaning: "a schedule has a range that looks like a maintenance window",
  },
  "unused-certificate": {
    severity: "warning",
    meaning: "a certificate or other PEM block is ignored by some or all programs on the node",
  },
  "bucket-in-endpoint": { severity: "warning", meaning: "the S3 endpoint seems to include the name of the bucket" },
  "other-region": {
    severity: "error",
    sparesRunning: true,
    meaning: "the S3 region differs from the one in the AWS endpoint",
  },
  "no-dns": { severity: "warning", meaning: "all links have static addresses, and no DNS server is set" },
  "generated-mac": {
    severity: "warning",
    meaning: "a link uses DHCP with a generated MAC address, so existing reservations do not apply",
  },
  "off-subnet": {
    severity: "warning",
    meaning: "a router or the virtual IP is outside the subnets of its link, which may be a typo",
  },
  "link-local": {
    severity: "error",
    sparesRunning: true,
    meaning: "a server has an IPv6 link-local address, which the node cannot reach",
  },
  "shared-stack": {
    severity: "error",
    sparesRunning: true,
    meaning: "a stack has the name of one that k0s applies, so k0s deletes its objects",
  },
  unusable: { severity: "warning", meaning: "an address, a path or a chart is valid, but unlikely to work on a node" },
  "cluster-file": {
    severity: "error",
    meaning: "the file is a cluster file, but the command needs one node's document",
  },
  "even-controllers": {
    severity: "warning",
    meaning: "a cluster file has an even number of controllers, which tolerates no more failures than one fewer",
  },
  "controllers-differ": {
    severity: "warning",
    meaning: "a setting that is usually the same on all controllers, or on all machines, differs between them",
  },
  "shared-address": {
    severity: "warning",
    meaning: "two machines have the same address, which works only on separate networks",
  },
  overruled: { severity: "warning", meaning: "a field has no effect, because another field overrides it" },
} as const satisfies Readonly<Record<string, FindingKind>>;

interface FindingKind {
  readonly severity: Severity;
  /** Set for an error that earlier releases accepted. It is a warning in a document that a node runs. */
  readonly sparesRunning?: true;
  readonly meaning: string;
}

export type DocumentFindingCode = keyof typeof DOCUMENT_FINDING_CODES;

/** A validation finding that has no path or position yet. */
export interface ValidationProblem {
  readonly code: DocumentFindingCode;
  readonly message: string;
  readonly hint?: string;
  /** Makes this a warning whatever its code, because the value may be meant, or may do no harm. */
  readonly isUncertain?: true;
}

export function getProblemSeverity({ code, isUncertain }: ValidationProblem, isRunning: boolean): Severity {
  const { severity, sparesRunning }: FindingKind = DOCUMENT_FINDING_CODES[code];
  return isUncertain === true || (isRunning && sparesRunning === true) ? "warning" : severity;
}

export const problem = (code: DocumentFindingCode, message: string, hint?: string): ValidationProblem =>
  hint === undefined ? { code, message } : { code, message, hint };

export const asWarningIf = (isUncertain: boolean, found: ValidationProblem): ValidationProblem =>
  isUncertain ? { ...found, isUncertain } : found;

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
  const withoutRecoveryKeys = withoutCredentials.replace(RECOVERY_KEY, "…");
  const shown = withoutRecoveryKeys.replace(ENCODED_WORD, (word) => (isEncoded(word) ? "…" : word));
  return JSON.stringify(shown.length <= 60 ? shown : `${shown.slice(0, 56)}…`);
}

const ENCODED_WORD = /[A-Za-z0-9+/=]{32,}/g;
/** Matches half or more of a recovery key, with or without separators (luks/system/recovery-key.ts has the format). */
const RECOVERY_KEY = /(?:[b-lnrt-v]{8}[ -]?){4,}/gi;

/**
 * Treats 32 bytes in base64 or hexadecimal as a key, as well as any word that mixes upper case, lower case and digits.
 */
const isEncoded = (word: string): boolean =>
  /[A-Za-z0-9+/]{43}=|(?<![0-9A-Za-z])[0-9A-Fa-f]{64}(?![0-9A-Za-z])/.test(word) ||
  [/[A-Z]/, /[a-z]/, /\d/].every((kind) => kind.test(word));

/** Returns true if the text contains a word that looks like an encoded key, which messages must not show. */
export const containsEncodedKey = (text: string): boolean =>
  text.search(RECOVERY_KEY) >= 0 || (text.match(ENCODED_WORD) ?? []).some(isEncoded);

export const joinWithOr = (values: readonly (string | number)[]): string =>
  values.length < 2 ? values.join("") : `${values.slice(0, -1).join(", ")} or ${values.at(-1)}`;
