export type Severity = "error" | "warning";

/**
 * An error or warning from validation. `path` is relative to the document root, such as
 * `wireguard[0].peers[1].endpoint`, and `line` and `column` start at 1. `code` values are stable and listed in
 * docs/reference. A finding never contains a secret.
 */
export interface Finding {
  readonly severity: Severity;
  readonly code: string;
  readonly path: string;
  readonly message: string;
  /** Additional lines of explanation, such as each candidate disk and why it was rejected. */
  readonly details?: readonly string[];
  readonly hint?: string;
  readonly file?: string;
  readonly line?: number;
  readonly column?: number;
}

export function errorFinding<Code extends string>(code: Code, path: string, message: string, hint: string): Finding {
  return { severity: "error", code, path, message, hint };
}

export const hasErrors = (findings: readonly Finding[]): boolean =>
  findings.some((finding) => finding.severity === "error");

/**
 * Escapes control and invisible characters. Text from a document could otherwise control the terminal, or forge a
 * finding with a line break.
 */
export const escapeControlCharacters = (text: string): string =>
  // oxlint-disable-next-line no-control-regex -- exactly those are made visible
  text.replace(/[\u0000-\u001f\u007f-\u009f\u200b-\u200f\u2028-\u202e\u2060-\u2069\ufeff]/g, (character) => {
    return `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`;
  });

/** Formats a finding as `file:line:column: error: path: message`, with the details and hint on separate lines below. */
export function formatFinding(finding: Finding): string {
  const place = [finding.file, finding.line, finding.column].filter((part) => part !== undefined).join(":");
  const head = [place, finding.severity, finding.path, finding.message].filter((part) => part !== "").join(": ");
  const below = [...(finding.details ?? []), ...(finding.hint === undefined ? [] : [`hint: ${finding.hint}`])];
  return [escapeControlCharacters(head), ...below.map((line) => `  ${escapeControlCharacters(line)}`)].join("\n");
}
