/** The keys of `access.ssh` in a document's text: read, chosen, added and taken out. Pure. */
import { hasPrivateKey } from "../../../config/certificate.ts";
import { ANY_TIME, parseDocument } from "../../../config/load.ts";
import { isSshKey, spellKey } from "../../../config/ssh-key.ts";
import { withField } from "../../../config/with-field.ts";
import { type AppError, fail } from "../../../lib/core/app-error.ts";
import { ok, type Result } from "../../../lib/core/result.ts";
import { fingerprintOfDer } from "../../../lib/pki/fingerprint.ts";

export interface SshKey {
  readonly line: string;
  readonly type: string;
  /** As `ssh-keygen -l` prints it. */
  readonly fingerprint: string;
  readonly comment: string;
}

function keyOf(written: string): SshKey {
  const line = spellKey(written);
  const [type = "", blob = "", ...comment] = line.split(" ");
  return { line, type, fingerprint: fingerprintOfDer(Buffer.from(blob, "base64")), comment: comment.join(" ") };
}

export const keyText = ({ fingerprint, comment }: SshKey): string => `${fingerprint} ${comment}`.trimEnd();

export const isAmong = (keys: readonly SshKey[], { fingerprint }: SshKey): boolean =>
  keys.some((one) => one.fingerprint === fingerprint);

/** A .pub file, or several of them in one. What is wrong is never repeated: it may be a secret. */
export function parseKeys(text: string, source: string): Result<readonly SshKey[], AppError> {
  const hint = "wanted the line of a .pub file, as ssh-ed25519 AAAA… ann@example.net, without options";
  if (hasPrivateKey(text)) return fail("ssh-key", `${source} holds a private key; nothing was sent`, { hint });
  const keys: SshKey[] = [];
  for (const [at, line] of text.split("\n").map(spellKey).entries()) {
    if (line === "" || line.startsWith("#")) continue;
    if (!isSshKey(line)) {
      return fail("ssh-key", `line ${at + 1} of ${source} is no public SSH key; nothing was sent`, { hint });
    }
    if (!isAmong(keys, keyOf(line))) keys.push(keyOf(line));
  }
  return keys.length > 0 ? ok(keys) : fail("ssh-key", `${source} holds no key`, { hint });
}

/** As written, so that it holds for a reader's redacted document too, and for one of a later release. */
function listIn(document: string): readonly unknown[] {
  const root = parseDocument(document, { nowMs: ANY_TIME }).raw as { access?: { ssh?: unknown } | null } | undefined;
  const list = root?.access?.ssh;
  return Array.isArray(list) ? list : [];
}

export const keysIn = (document: string): readonly SshKey[] =>
  listIn(document)
    .filter((entry) => typeof entry === "string")
    .map(keyOf);

/** By its fingerprint, its whole comment, or its line. */
export function isCalled(key: SshKey, text: string): boolean {
  const wanted = spellKey(text);
  if (isSshKey(wanted)) return keyOf(wanted).fingerprint === key.fingerprint;
  const hash = wanted.replace(/^SHA256:/i, "").replace(/=$/, "");
  return `SHA256:${hash}` === key.fingerprint || (wanted !== "" && wanted.toLowerCase() === key.comment.toLowerCase());
}

export function withKeys(document: string, keys: readonly SshKey[]): Result<string, AppError> {
  const [had, lines] = [listIn(document).length, keys.map(({ line }) => line)];
  if (had === 0) return withField(document, ["access"], { ssh: lines });
  return lines.reduce<Result<string, AppError>>(
    (text, line, at) => (text.ok ? withField(text.value, ["access", "ssh", had + at], line) : text),
    ok(document),
  );
}

export function withoutKeys(document: string, keys: readonly SshKey[]): Result<string, AppError> {
  if (keysIn(document).every((key) => isAmong(keys, key))) return withField(document, ["access"], undefined);
  // From the end, so that the places before stay what they are.
  return listIn(document).reduceRight<Result<string, AppError>>(
    (text, entry, at) =>
      text.ok && typeof entry === "string" && isAmong(keys, keyOf(entry))
        ? withField(text.value, ["access", "ssh", at], undefined)
        : text,
    ok(document),
  );
}
