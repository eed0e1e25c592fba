/** What a web page, an editor or a template left in the text: the cause of errors that name something else. */
import type { Finding } from "../lib/core/finding.ts";
import { kindHint } from "./messages/kinds.ts";
import type { Position } from "./yaml.ts";

/** Blanks that are no space, and what shows nothing at all. */
const INVISIBLE = /(?! )[\p{Z}\p{Cf}]/u;

export const hasTemplate = (text: string): boolean => /\{\{.*\}\}|\{%.*%\}/.test(text);

function causeOn(line: string): string | undefined {
  const text = line.replace(/(?:^| )#.*$/, "");
  if (/^\s*(?:```|~~~)/.test(text)) return kindHint.fence(text.trim().slice(0, 3));
  if (hasTemplate(text)) return kindHint.template;
  const at = text.search(INVISIBLE);
  return at < 0 ? undefined : kindHint.invisible(text.codePointAt(at) ?? 0, at + 1);
}

function linesOf(source: string | Uint8Array): readonly string[] {
  const text = typeof source === "string" ? source : new TextDecoder().decode(source);
  return text.replace(/^\ufeff/, "").split(/\r\n?|\n/);
}

/** Whether the next line after a key is a comment that is indented below it, and so no heading of what follows. */
export function hasCommentBelow(source: string | Uint8Array, key: Position | undefined): boolean {
  if (key === undefined) return false;
  const next = linesOf(source).find((line, at) => at >= key.line && line.trim() !== "") ?? "";
  return next.trimStart().startsWith("#") && next.indexOf("#") >= key.column;
}

/** Errors with the cause that stands on their line as their hint. */
export function withPastedCauses(findings: readonly Finding[], source: string | Uint8Array): readonly Finding[] {
  if (!findings.some(({ severity }) => severity === "error")) return findings;
  const lines = linesOf(source);
  return findings.map((finding) => {
    const cause = finding.severity === "error" ? causeOn(lines[(finding.line ?? 0) - 1] ?? "") : undefined;
    return cause === undefined ? finding : { ...finding, hint: cause };
  });
}
