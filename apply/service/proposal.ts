/** The document of an apply, read on a node that runs one already. */
import type { Document } from "../../config/document.ts";
import { ANY_TIME } from "../../config/load.ts";
import type { Finding } from "../../lib/core/finding.ts";
import { isSame } from "../canonical.ts";

export interface Parsed {
  readonly findings: readonly Finding[];
  /** Present when nothing is wrong with it but what the node runs with anyway. */
  readonly document?: Document;
}

/**
 * A certificate that ended since it was applied, one that a clock which went back has not reached yet, or what only a later
 * release refuses, is no reason to refuse what is asked of the rest: where the field is as in the baseline it is a warning.
 */
export function readProposal<Text>(
  parse: (text: Text, nowMs: number) => Parsed,
  text: Text,
  { running, nowMs }: { readonly running: Document; readonly nowMs: number },
): Parsed {
  const parsed = parse(text, nowMs);
  if (parsed.document !== undefined) return parsed;
  const { document: proposal } = parse(text, ANY_TIME);
  if (proposal === undefined) return parsed;
  const findings = parsed.findings.map((finding): Finding =>
    isAsBefore(finding.path, proposal, running) ? { ...finding, severity: "warning" } : finding,
  );
  return findings.some(({ severity }) => severity === "error") ? { findings } : { findings, document: proposal };
}

/** A key without a value is in neither document. In a list its whole entry is compared: another one may lack it by right. */
function isAsBefore(path: string, proposal: Document, running: Document): boolean {
  const [found] = valuesAt(proposal, path, "here");
  const earlier = valuesAt(running, path, "anywhere");
  if (found !== undefined) return earlier.some((value) => isSame(value, found));
  const entry = path.slice(0, path.lastIndexOf("]") + 1);
  if (entry === "") return earlier.every((value) => value === undefined);
  return entry !== path && isAsBefore(entry, proposal, running);
}

/** At `a.b[0].c`. `anywhere`: in each entry of the lists on the way, because lists go by name and not by position. */
function valuesAt(document: Document, path: string, where: "here" | "anywhere"): readonly unknown[] {
  const parts = path.match(/[^.[\]]+/g) ?? [];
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
