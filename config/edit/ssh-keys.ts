/**
 * Reads, matches, adds and removes the keys under `access.ssh` in a document's text. This module has no side effects.
 */
import { NOW_MS_FOR_APPLIED_DOCUMENT, parseDocument } from "../load.ts";
import {
  convertRfc4716Keys,
  findSshKeyProblem,
  hasSshPrivateKey,
  isSshPublicKey,
  normalizeSshKeyLine,
} from "../values/ssh-key.ts";
import { withDocumentField } from "./with-field.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { fingerprintOfDer } from "../../lib/pki/fingerprint.ts";

export interface SshKey {
  readonly line: string;
  readonly type: string;
  /** The key's fingerprint, as `ssh-keygen -l` prints it. */
  readonly fingerprint: string;
  readonly comment: string;
}

function parseKeyLine(written: string): SshKey {
  const line = normalizeSshKeyLine(written);
  const [type = "", blob = "", ...comment] = line.split(" ");
  return { line, type, fingerprint: fingerprintOfDer(Buffer.from(blob, "base64")), comment: comment.join(" ") };
}

export const formatSshKey = ({ fingerprint, comment }: SshKey): string => `${fingerprint} ${comment}`.trimEnd();

export const includesSshKey = (keys: readonly SshKey[], { fingerprint }: SshKey): boolean =>
  keys.some((one) => one.fingerprint === fingerprint);

/** Parses a .pub file or a PuTTY export, or several concatenated. Errors never quote the input, because it may be a secret. */
export function parseSshPublicKeys(text: string, source: string): Result<readonly SshKey[], AppError> {
  const hint = "expected a line from a .pub file, without options, such as ssh-ed25519 AAAA… ann@example.net";
  if (hasSshPrivateKey(text)) return fail("ssh-key", `${source} contains a private key; nothing was sent`, { hint });
  const keys: SshKey[] = [];
  for (const [at, line] of convertRfc4716Keys(text).split("\n").map(normalizeSshKeyLine).entries()) {
    if (line === "" || line.startsWith("#")) continue;
    const problem = findSshKeyProblem(line);
    if (problem !== undefined) {
      return fail("ssh-key", `line ${at + 1} of ${source}: ${problem.message}; nothing was sent`, {
        hint: problem.hint ?? hint,
      });
    }
    if (!includesSshKey(keys, parseKeyLine(line))) keys.push(parseKeyLine(line));
  }
  return keys.length > 0 ? ok(keys) : fail("ssh-key", `${source} contains no SSH public key`, { hint });
}

/** Reads the list from the raw YAML, so that it also works for a redacted document or one from a later release. */
function rawKeyList(document: string): readonly unknown[] {
  const root = parseDocument(document, { nowMs: NOW_MS_FOR_APPLIED_DOCUMENT }).raw as
    { access?: { ssh?: unknown } | null } | undefined;
  const list = root?.access?.ssh;
  return Array.isArray(list) ? list : [];
}

export const sshKeysInDocument = (document: string): readonly SshKey[] =>
  rawKeyList(document)
    .filter((entry) => typeof entry === "string")
    .map(parseKeyLine);

/** Checks whether `text` identifies the key by its fingerprint, its whole comment or its full line. */
export function sshKeyMatches(key: SshKey, text: string): boolean {
  const selector = normalizeSshKeyLine(text);
  if (isSshPublicKey(selector)) return parseKeyLine(selector).fingerprint === key.fingerprint;
  const hash = selector.replace(/^SHA256:/i, "").replace(/=$/, "");
  return (
    `SHA256:${hash}` === key.fingerprint || (selector !== "" && selector.toLowerCase() === key.comment.toLowerCase())
  );
}

export function withSshKeysAdded(document: string, keys: readonly SshKey[]): Result<string, AppError> {
  const [existingCount, lines] = [rawKeyList(document).length, keys.map(({ line }) => line)];
  if (existingCount === 0 && keys.length > 0) return withDocumentField(document, ["access"], { ssh: lines });
  return lines.reduce<Result<string, AppError>>(
    (text, line, at) => (text.ok ? withDocumentField(text.value, ["access", "ssh", existingCount + at], line) : text),
    ok(document),
  );
}

export function withSshKeysRemoved(document: string, keys: readonly SshKey[]): Result<string, AppError> {
  if (sshKeysInDocument(document).every((key) => includesSshKey(keys, key)))
    return withDocumentField(document, ["access"], undefined);
  // Remove from the end, so that the earlier indexes stay valid.
  return rawKeyList(document).reduceRight<Result<string, AppError>>(
    (text, entry, at) =>
      text.ok && typeof entry === "string" && includesSshKey(keys, parseKeyLine(entry))
        ? withDocumentField(text.value, ["access", "ssh", at], undefined)
        : text,
    ok(document),
  );
}
