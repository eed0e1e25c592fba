/** A file of Kubernetes manifests, read as `corium validate` accepts it and as the gate compares it. */
import { type Document as YamlDocument, LineCounter } from "yaml";
import { composeYaml, inspectNodes } from "./compose.ts";

const MAX_ALIASED = 1000;

export type Manifest =
  /** One entry for each YAML document; `null` for an empty one. `lines`: where each begins, from 1. */
  | { readonly kind: "objects"; readonly objects: readonly unknown[]; readonly lines: readonly number[] }
  /** `line` counts from 1. */
  | { readonly kind: "broken"; readonly line: number }
  | { readonly kind: "too-deep" };

export function readManifest(content: string): Manifest {
  const lines = new LineCounter();
  const composed = composeYaml(content, lines, (document) => readObject(document, lines));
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

function readObject(document: YamlDocument.Parsed, lines: LineCounter): Manifest {
  const [error] = document.errors;
  if (error !== undefined) return broken(lines, error.pos[0]);
  const { isTooDeep, duplicateAt } = inspectNodes(document);
  if (isTooDeep) return { kind: "too-deep" };
  if (duplicateAt !== undefined) return broken(lines, duplicateAt);
  try {
    const object = (document.toJS({ maxAliasCount: MAX_ALIASED }) as unknown) ?? null;
    const line = lineAt(lines, document.contents?.range?.[0] ?? document.range[0]);
    return { kind: "objects", objects: [object], lines: [line] };
  } catch {
    // An alias of nothing, or of too much.
    return broken(lines, document.range[0]);
  }
}

const broken = (lines: LineCounter, offset: number): Manifest => ({
  kind: "broken",
  line: lineAt(lines, offset),
});

const lineAt = (lines: LineCounter, offset: number): number => Math.max(1, lines.linePos(offset).line);
