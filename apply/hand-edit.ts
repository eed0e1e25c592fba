/**
 * The expected and the actual content of a rendered file that was edited by hand, with the data needed to mask its
 * secrets.
 */
import { parse, parseAllDocuments } from "yaml";
import { K0S_CONFIG_PATH, K0S_MANIFESTS_DIR } from "../k0s/paths.ts";
import type { RenderedFile } from "../lib/core/rendered.ts";
import { fingerprintSecret } from "../diff/fingerprint.ts";
import { hasSecretContent } from "../k0s/secret-content.ts";
import { formatMaskedDiff } from "../diff/files.ts";
import { unfillRepositoryPasswords } from "../k0s/repository-passwords.ts";

export interface HandEditDiffInput {
  /** The file as rendered, with each secret shown as `<secret:FIELD>`. */
  readonly expected: RenderedFile;
  readonly found: string;
  /** The fingerprints of the baseline, by field path. */
  readonly secretFingerprints: Readonly<Record<string, string>>;
  readonly fingerprintKey: string;
}

const SECRET_PLACEHOLDER = /<secret:[^>]+>/;

/**
 * Matches a secret-like key and its value, in YAML and in unit files. A manual edit can put a secret anywhere, so the
 * whole rest of the line counts as the secret.
 */
const SECRET_LINE =
  /^(.*?(?:pass|password|passwd|passphrase|secret|token|api[_-]?key|private[_-]?key|preshared[_-]?key)["']?[ \t]*[:=][ \t]*)(\S.*)$/gim;

/**
 * Returns a diff of a manual edit with secrets masked. Returns undefined if nothing is safe to show: the whole file is
 * a secret, or it is too malformed to find the secrets in it.
 */
export function formatHandEditDiff({
  expected,
  found,
  secretFingerprints,
  fingerprintKey,
}: HandEditDiffInput): string | undefined {
  const { path, content } = expected;
  // Show no diff if the expected content has a `<secret:…>` placeholder, because the file on disk probably has a real
  // secret at that position. This also applies to a user's manifest in which that text was written literally.
  if (path !== K0S_CONFIG_PATH && SECRET_PLACEHOLDER.test(content)) return undefined;
  if (hasSecretContent(content) || hasSecretContent(found) || isInvalidManifest(path, found)) return undefined;
  const fieldByFingerprint = new Map(Object.entries(secretFingerprints).map(([field, digest]) => [digest, field]));
  const masked = (text: string): string =>
    text.replace(SECRET_LINE, (_line, head: string, value: string) => {
      const scalar = scalarOf(value);
      if (SECRET_PLACEHOLDER.test(scalar)) return `${head}"${scalar}"`;
      const digest = fingerprintSecret(fingerprintKey, scalar);
      const field = fieldByFingerprint.get(digest);
      return `${head}"${field === undefined ? digest : `<secret:${field}>`}"`;
    });
  const unfilled = restoreRepositoryPlaceholders(found, { secretFingerprints, fingerprintKey });
  return formatMaskedDiff(path, masked(content), masked(unfilled), fingerprintKey);
}

const restoreRepositoryPlaceholders = (
  found: string,
  { secretFingerprints, fingerprintKey }: Pick<HandEditDiffInput, "secretFingerprints" | "fingerprintKey">,
): string =>
  unfillRepositoryPasswords(
    found,
    (field, password) => secretFingerprints[field] === fingerprintSecret(fingerprintKey, password),
  );

/**
 * Replaces the known passwords in the text of k0s.yaml with their placeholders, so that the text can be compared with
 * a freshly rendered file.
 */
export function restoreSecretPlaceholders(
  found: string,
  edit: Pick<HandEditDiffInput, "secretFingerprints" | "fingerprintKey">,
): string {
  const fieldByFingerprint = new Map(Object.entries(edit.secretFingerprints).map(([field, digest]) => [digest, field]));
  const unfilled = restoreRepositoryPlaceholders(found, edit);
  return unfilled.replace(/^([ \t]*(?:- )?authPass: )(\S.*)$/gm, (line, head: string, value: string) => {
    const field = fieldByFingerprint.get(fingerprintSecret(edit.fingerprintKey, scalarOf(value)));
    return field === undefined ? line : `${head}"<secret:${field}>"`;
  });
}

/**
 * Returns true for a manifest with YAML errors. A Secret's values are recognized by the object's kind, which requires
 * valid YAML.
 */
const isInvalidManifest = (path: string, text: string): boolean =>
  path.startsWith(`${K0S_MANIFESTS_DIR}/`) &&
  parseAllDocuments(text, { uniqueKeys: false }).some((document) => "errors" in document && document.errors.length > 0);

function scalarOf(value: string): string {
  try {
    const parsed: unknown = parse(value);
    return typeof parsed === "string" ? parsed : value;
  } catch {
    return value;
  }
}
