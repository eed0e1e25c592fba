/** Runs every check that needs no node: the parser's checks, and whether k0s would accept the document's patch. */
import { isClusterFile } from "../config/cluster/detect.ts";
import { clusterFileMessages } from "../config/messages/cluster-file.ts";
import { limitFindings } from "../config/findings/limit-findings.ts";
import { parseDocument, type ParseDocumentOptions, type ParsedDocument } from "../config/load.ts";
import { listedK0sVersions } from "../k0s/lock.ts";
import { chooseAddressesToRecord } from "../k0s/addresses.ts";
import { lintK0sSettings } from "../k0s/render.ts";
import type { TextPosition } from "../config/yaml/yaml.ts";
import type { Finding } from "../lib/core/finding.ts";

export function checkDocumentOffline(
  text: string,
  options: { readonly file: string; readonly nowMs: number },
): ParsedDocument {
  const parsed = parseDocument(text, { ...options, k0sVersions: listedK0sVersions });
  const { document, positionOf } = parsed;
  if (document === undefined && isClusterFile(text)) {
    const place = { path: "", file: options.file, line: 1, column: 1 };
    const finding: Finding = { severity: "error", ...clusterFileMessages.notADocument(), ...place };
    return { findings: [finding], omitted: 0, positionOf };
  }
  const found = listK0sFindings(parsed, options);
  const isRunning = Number.isNaN(options.nowMs);
  return withFindings(parsed, isRunning ? found.map((finding) => ({ ...finding, severity: "warning" })) : found);
}

/** Parses a document on a node. The warnings about k0s's settings are left out, because the node's plan has them. */
export function parseNodeDocument(text: string, options: ParseDocumentOptions): ParsedDocument {
  const parsed = parseDocument(text, options);
  return Number.isNaN(options.nowMs) ? parsed : withFindings(parsed, listK0sFindings(parsed, options).filter(isError));
}

const isError = ({ severity }: Finding): boolean => severity === "error";

function listK0sFindings({ document, positionOf }: ParsedDocument, { file }: ParseDocumentOptions): readonly Finding[] {
  if (document === undefined) return [];
  return lintK0sSettings(document, chooseAddressesToRecord(document, undefined)).map((finding) => ({
    ...finding,
    ...findNearestPosition(finding.path),
    ...(file !== undefined && { file }),
  }));

  /**
   * For a missing field, returns the position of the nearest enclosing map that exists, or else of the document itself.
   */
  function findNearestPosition(path: string): TextPosition | undefined {
    for (let at = path; at !== ""; at = parentPath(at)) {
      const found = positionOf(at);
      if (found !== undefined) return found;
      if (parentPath(at) === at) break;
    }
    return positionOf("");
  }
}

function withFindings(parsed: ParsedDocument, added: readonly Finding[]): ParsedDocument {
  const { document: _, ...refused } = parsed;
  const errors = added.filter(isError);
  if (added.length === 0 || (parsed.omitted > 0 && errors.length === 0)) return parsed;
  // The warnings that fill a full list must not hide an error.
  const all = parsed.omitted > 0 ? errors : [...parsed.findings, ...added];
  return { ...(errors.length > 0 ? refused : parsed), ...limitFindings(all.toSorted(byPosition)) };
}

/** `k0s.patch.spec["a.b"]` → `k0s.patch.spec`. */
const parentPath = (path: string): string => path.replace(/(?:\.[^.[\]]+|\[(?:\d+|"(?:[^"\\]|\\.)*")\])$/, "");

const byPosition = (a: Finding, b: Finding): number =>
  (a.line ?? 0) - (b.line ?? 0) || (a.column ?? 0) - (b.column ?? 0);
