/**
 * Detects leftovers from web pages, editors and templates, which cause errors that otherwise point at the wrong thing.
 */
import type { Finding } from "../../lib/core/finding.ts";
import { foreignFormHints } from "../messages/foreign-forms.ts";
import { valueTypeHints } from "../messages/kinds.ts";
import type { TextPosition } from "../yaml/yaml.ts";

/** Matches invisible characters and any whitespace other than a plain space. */
const INVISIBLE = /(?! )[\p{Z}\p{Cf}]/u;

export const hasTemplatePlaceholder = (text: string): boolean => /\{\{.*\}\}|\{%.*%\}/.test(text);

function findPasteArtifactHint(line: string, { code, column = 1 }: Finding): string | undefined {
  const text = line.replace(/(?:^| )#.*$/, "");
  if (/^\s*(?:```|~~~)/.test(text)) return valueTypeHints.fence(text.trim().slice(0, 3));
  if (hasTemplatePlaceholder(text)) return valueTypeHints.template;
  // Inside brackets, the brace of `${NAME}` is a syntax error.
  if (code === "not-yaml" && text.startsWith("${", column - 2)) return foreignFormHints.variableInLine;
  const at = text.search(INVISIBLE);
  return at < 0 ? undefined : valueTypeHints.invisible(text.codePointAt(at) ?? 0, at + 1);
}

function linesOf(text: string): readonly string[] {
  return text.replace(/^\ufeff/, "").split(/\r\n?|\n/);
}

/**
 * Returns true if the next non-empty line after a key is a comment indented under it, as opposed to a heading for the
 * next block.
 */
export function hasCommentBelow(text: string, key: TextPosition | undefined): boolean {
  if (key === undefined) return false;
  const next = linesOf(text).find((line, at) => at >= key.line && line.trim() !== "") ?? "";
  return next.trimStart().startsWith("#") && next.indexOf("#") >= key.column;
}

/**
 * Replaces an error's hint if its line has a paste artifact: a code fence, an unrendered template or an invisible
 * character.
 */
export function addPasteArtifactHints(findings: readonly Finding[], text: string): readonly Finding[] {
  if (!findings.some(({ severity }) => severity === "error")) return findings;
  const lines = linesOf(text);
  return findings.map((finding) => {
    const cause =
      finding.severity === "error" ? findPasteArtifactHint(lines[(finding.line ?? 0) - 1] ?? "", finding) : undefined;
    return cause === undefined ? finding : { ...finding, hint: cause };
  });
}
