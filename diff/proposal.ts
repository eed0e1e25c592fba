/**
 * Spares the values that a node or a backup already has. A rule that a later release adds refuses only a new value, so
 * that it never stops an apply, an upgrade, a restore, a rehearsal or a replacement.
 */
import type { Document } from "../config/document.ts";
import { CLUSTER_WIDE_BLOCKS } from "../config/edit/with-blocks.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT } from "../config/load.ts";
import { type Finding, hasErrors } from "../lib/core/finding.ts";
import { isSameJson } from "../lib/core/canonical-json.ts";

export interface ParsedProposedDocument {
  readonly findings: readonly Finding[];
  /** Present if the only problems are in fields that the node already runs with. */
  readonly document?: Document;
}

/** With the value `accept`, a machine that is not in service takes values that only a new document may not have. */
export const EARLIER_VALUES_HEADER = "Corium-Earlier-Values";
export const ACCEPT_EARLIER_VALUES: Readonly<Record<string, string>> = { [EARLIER_VALUES_HEADER]: "accept" };

type Parse<Text, Parsed> = (text: Text, nowMs: number) => Parsed;

/** Parses a document, and turns into warnings the errors that only a new document has and that `isSpared` selects. */
function parseSparing<Text, Parsed extends ParsedProposedDocument>(
  parse: Parse<Text, Parsed>,
  text: Text,
  nowMs: number,
  isSpared: (finding: Finding, proposal: Document) => boolean,
): Parsed {
  const parsed = parse(text, nowMs);
  if (parsed.document !== undefined) return parsed;
  const { document: proposal } = parse(text, NOW_MS_FOR_APPLIED_DOCUMENT);
  if (proposal === undefined) return parsed;
  const findings = parsed.findings.map((finding): Finding =>
    isSpared(finding, proposal) ? { ...finding, severity: "warning" } : finding,
  );
  return { ...parsed, findings, ...(!hasErrors(findings) && { document: proposal }) };
}

/**
 * Parses a proposed document and downgrades errors in unchanged fields to warnings. A certificate that has expired or
 * is not valid yet, or a value that only a newer release rejects, must not block unrelated changes.
 */
export const parseProposedDocument = <Text>(
  parse: Parse<Text, ParsedProposedDocument>,
  text: Text,
  { running, nowMs }: { readonly running: Document; readonly nowMs: number },
): ParsedProposedDocument =>
  parseSparing(parse, text, nowMs, ({ path }, proposal) => isUnchangedField(path, proposal, running));

/** A first boot cannot succeed with an expired certificate, even if an earlier machine ran with it. */
export const stopsEveryFirstBoot = ({ code }: Finding): boolean => code === "expired";

/** Parses the document of a first boot whose values somebody else compares, or has compared, with the earlier ones. */
export const parseWithEarlierValues = <Text, Parsed extends ParsedProposedDocument>(
  parse: Parse<Text, Parsed>,
  text: Text,
  nowMs: number,
): Parsed => parseSparing(parse, text, nowMs, (finding) => !stopsEveryFirstBoot(finding));

/** Parses the document with which a blank machine restores or rehearses a backup. */
export const parseRestoredDocument = (
  parse: Parse<string, ParsedProposedDocument>,
  text: string,
  { backedUp, nowMs }: { readonly backedUp: Document | undefined; readonly nowMs: number },
): ParsedProposedDocument =>
  parseSparing(
    parse,
    text,
    nowMs,
    (finding, proposal) =>
      !stopsEveryFirstBoot(finding) && mayHaveRunBefore(finding.path, proposal, backedUp ? [backedUp] : []),
  );

export const isClusterWideField = (path: string): boolean =>
  CLUSTER_WIDE_BLOCKS.some((block) => block === path.split(/[.[]/)[0]);

/**
 * Returns true unless the known documents show that a value is new to a machine that is restored or replaced. If the
 * machine's own document is lost, the others speak only for the cluster-wide blocks.
 */
export function mayHaveRunBefore(path: string, proposal: Document, known: readonly Document[]): boolean {
  const own = known.filter(({ node }) => node.name === proposal.node.name);
  const witnesses = isClusterWideField(path) ? known : own;
  return witnesses.length === 0 || witnesses.some((earlier) => isUnchangedField(path, proposal, earlier));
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
