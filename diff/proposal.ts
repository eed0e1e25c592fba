/** Parses the document of an apply on a node that already runs one. */
import type { Document } from "../config/document.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT } from "../config/load.ts";
import type { Finding } from "../lib/core/finding.ts";
import { isSameJson } from "../lib/core/canonical-json.ts";

export interface ParsedProposedDocument {
  readonly findings: readonly Finding[];
  /** Present if the only problems are in fields that the node already runs with. */
  readonly document?: Document;
}

/**
 * Parses a proposed document and downgrades errors in unchanged fields to warnings. A certificate that has expired or
 * is not valid yet, or a value that only a newer release rejects, must not block unrelated changes.
 */
export function parseProposedDocument<Text>(
  parse: (text: Text, nowMs: number) => ParsedProposedDocument,
  text: Text,
  { running, nowMs }: { readonly running: Document; readonly nowMs: number },
): ParsedProposedDocument {
  const parsed = parse(text, nowMs);
  if (parsed.document !== undefined) return parsed;
  const { document: proposal } = parse(text, NOW_MS_FOR_APPLIED_DOCUMENT);
  if (proposal === undefined) return parsed;
  const findings = parsed.findings.map((finding): Finding =>
    isUnchangedField(finding.path, proposal, running) ? { ...finding, severity: "warning" } : finding,
  );
  return findings.some(({ severity }) => severity === "error") ? { findings } : { findings, document: proposal };
}

/**
 * Returns true if the field is the same in both documents. Parsing drops a YAML key that has no value, so the field may
 * be absent from the proposal. If such a field belongs to a list entry, the whole entry is compared instead, because
 * another entry may legitimately omit the key.
 */
export function isUnchangedField(path: string, proposal: Document, running: Document): boolean {
  const [found] = valuesAt(proposal, path, "here");
  const earlier = valuesAt(running, path, "anywhere");
  if (found !== undefined) return earlier.some((value) => isSameJson(value, found));
  const entry = path.slice(0, path.lastIndexOf("]") + 1);
  if (entry === "") return earlier.every((value) => value === undefined);
  return entry !== path && isUnchangedField(entry, proposal, running);
}

/**
 * Returns the values at a path such as `a.b[0]["c.d"]`. With "anywhere", every entry of each list is searched, because
 * list entries are identified by name and not by position.
 */
function valuesAt(document: Document, path: string, where: "here" | "anywhere"): readonly unknown[] {
  const parts = [...path.matchAll(/\[("(?:[^"\\]|\\.)*")\]|[^.[\]]+/g)].map(([part, quoted]) =>
    quoted === undefined ? part : String(JSON.parse(quoted)),
  );
  return parts.reduce<readonly unknown[]>(
    (found, part) =>
      found.flatMap((value) => {
        if (Array.isArray(value) && where === "anywhere") return value as readonly unknown[];
        return typeof value === "object" && value !== null && Object.hasOwn(value, part)
          ? [(value as Readonly<Record<string, unknown>>)[part]]
          : [];
      }),
    [document],
  );
}
