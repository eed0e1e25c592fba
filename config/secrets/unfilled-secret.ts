/** Recognizes a secret that another tool should have filled in or decrypted. No message quotes the value. */
import type { Finding } from "../../lib/core/finding.ts";
import { yamlErrorMessages } from "../messages/decode.ts";
import { FILL_IN_HINT, type Unfilled } from "../messages/foreign-forms.ts";

export interface UnfilledSecret extends Unfilled {
  /** True if real passwords have this form too. */
  readonly mayBePassword?: true;
}

const SOPS_VALUE = /ENC\[AES256_GCM,/;
const SOPS_METADATA_KEY = /^(?:sops|[ \t]*"sops"):/m;

/** These tools encrypt a whole file, which then starts with a header. */
const ENCRYPTED_FILES: readonly (readonly [pattern: RegExp, tool: string, command: string])[] = [
  [/^\s*(?:!vault \|\s*)?\$ANSIBLE_VAULT;/, "Ansible Vault", "ansible-vault view"],
  [/^\s*(?:-----BEGIN AGE ENCRYPTED FILE-----|age-encryption\.org\/v1\n)/, "age", "age -d -i KEY"],
  [/^\s*-----BEGIN PGP MESSAGE-----/, "PGP", "gpg -d"],
  // oxlint-disable-next-line no-control-regex -- the header has NUL bytes
  [/^\0GITCRYPT\0/, "git-crypt", "git-crypt unlock && cat"],
];

/** The patterns are narrow, because a generated password may contain any of these characters. */
const PLACEHOLDERS: readonly RegExp[] = [
  /\$\{[A-Za-z_][\w.]{1,99}(?:[:?=-][^{}]{0,99})?\}/,
  /\{\{-? [^{}]{1,200} -?\}\}/,
  /^\$(?:[A-Z_][A-Z\d_]*|[a-z]+(?:_[a-z\d]+)+|\{.+\}|\(.+\))$/,
  /^(?:\{\{.+\}\}|\{%.+%\}|<%.+%>)$/,
  // These are Corium's own redaction, and the references of Argo CD's Vault plugin, 1Password and vals.
  /^(?:<(?:secret|path):.+>$|op:\/\/|ref\+\w+:\/\/)/,
];

/** `$pass` is a shell variable and `%PASS%` one of Windows, but `$ecret` may be a password. */
const POSSIBLE_PLACEHOLDER = /^(?:\$[A-Za-z_]\w*|%[A-Za-z_]\w*%)$/;

export const UNFILLED_VARIABLE: UnfilledSecret = { reason: "looks like an unfilled variable", hint: FILL_IN_HINT };

/** Returns the first `${NAME}` in a text that is not a secret. */
export const findVariable = (text: string): string | undefined => /\$\{[A-Za-z_][\w.]{0,99}\}/.exec(text)?.[0];

export function findEncryption(text: string): UnfilledSecret | undefined {
  const [, tool, command] =
    [[SOPS_VALUE, "SOPS", "sops -d"] as const, ...ENCRYPTED_FILES].find(([pattern]) => pattern.test(text)) ?? [];
  if (tool === undefined) return undefined;
  return {
    reason: `is still encrypted with ${tool}`,
    hint: `Corium decrypts nothing; use the output of \`${command} FILE\``,
  };
}

export function findUnfilledSecret(text: string): UnfilledSecret | undefined {
  if (PLACEHOLDERS.some((pattern) => pattern.test(text.trim()))) return UNFILLED_VARIABLE;
  if (!POSSIBLE_PLACEHOLDER.test(text.trim())) return findEncryption(text);
  return { reason: "may be an unfilled variable", hint: FILL_IN_HINT, mayBePassword: true };
}

/**
 * Returns why a passphrase must not be given to a new volume, which would keep it for good. Documents are what gets
 * templated, so a value that may be a real password is accepted from a `source`, which is a file or a URL.
 */
export function findNewPassphraseProblem(
  volumeName: string,
  passphrase: string,
  origin: "document" | "source",
): { readonly message: string; readonly hint: string } | undefined {
  const unfilled = findUnfilledSecret(passphrase);
  if (unfilled === undefined || (unfilled.mayBePassword && origin === "source")) return undefined;
  const otherwise = unfilled.mayBePassword ? "put it in a file and use passphraseFrom" : "choose another";
  return {
    message: `the passphrase of the new volume ${volumeName} ${unfilled.reason}`,
    hint: `${unfilled.hint}; if this is the real passphrase, ${otherwise}`,
  };
}

/** Replaces the findings of a file that is invalid because it is encrypted with one error that says so. */
export function explainEncryptedFile(findings: readonly Finding[], text: string): readonly Finding[] {
  const errors = findings.filter(({ severity }) => severity === "error");
  if (errors.length === 0) return findings;
  const encryption = findEncryption(text);
  // One pasted SOPS value does not make the file encrypted.
  if (encryption === undefined || (SOPS_VALUE.test(text) && !SOPS_METADATA_KEY.test(text))) return findings;
  const file = errors[0]?.file;
  const position = { ...(file !== undefined && { file }), line: 1, column: 1 };
  return [
    { severity: "error", path: "", ...yamlErrorMessages.encrypted(encryption.reason, encryption.hint), ...position },
  ];
}
