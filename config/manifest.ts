/**
 * Parses a file of Kubernetes manifests, both for `corium validate` and for the comparison when a change is applied.
 */
import { type Document as YamlDocument, LineCounter } from "yaml";
import { parseYamlStream, checkYamlDepthAndDuplicates } from "./compose.ts";

const MAX_ALIAS_COUNT = 1000;

export type ParsedManifest =
  /**
   * `objects` has one entry per YAML document, with `null` for an empty one. `lines` has the 1-based line where each
   * begins.
   */
  | { readonly kind: "objects"; readonly objects: readonly unknown[]; readonly lines: readonly number[] }
  /** `line` is the 1-based line of the syntax error. */
  | { readonly kind: "broken"; readonly line: number }
  | { readonly kind: "too-deep" };

export function parseKubernetesManifest(content: string): ParsedManifest {
  const lines = new LineCounter();
  const composed = parseYamlStream(content, lines, (document) => readObject(document, lines));
  if (composed.kind !== "composed") {
    return composed.kind === "too-deep" ? { kind: "too-deep" } : broken(lines, composed.offset);
  }
  const read = composed.documents.filter((each) => each.kind === "objects");
  return (
    composed.documents.find(({ kind }) => kind !== "objects") ?? {
      kind: "objects",
      objects: read.flatMap(({ objects }) => objects),
      lines: read.flatMap((each) => each.lines),
    }
  );
}

function readObject(document: YamlDocument.Parsed, lines: LineCounter): ParsedManifest {
  const [error] = document.errors;
  if (error !== undefined) return broken(lines, error.pos[0]);
  const { isTooDeep, duplicateAt } = checkYamlDepthAndDuplicates(document);
  if (isTooDeep) return { kind: "too-deep" };
  if (duplicateAt !== undefined) return broken(lines, duplicateAt);
  try {
    const object = (document.toJS({ maxAliasCount: MAX_ALIAS_COUNT }) as unknown) ?? null;
    const line = lineAt(lines, document.contents?.range?.[0] ?? document.range[0]);
    return { kind: "objects", objects: [object], lines: [line] };
  } catch {
    // toJS throws if an alias has no anchor or expands to too many values.
    return broken(lines, document.range[0]);
  }
}

const broken = (lines: LineCounter, offset: number): ParsedManifest => ({
  kind: "broken",
  line: lineAt(lines, offset),
});

const lineAt = (lines: LineCounter, offset: number): number => Math.max(1, lines.linePos(offset).line);
