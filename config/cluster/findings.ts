/** Turns problems in a cluster file, and findings in the documents made from it, into findings about the file. */
import type { Finding } from "../../lib/core/finding.ts";
import { maskSecretKeysInPath } from "../findings/displayed-keys.ts";
import { locateProblem } from "../load.ts";
import { getProblemSeverity } from "../messages/codes.ts";
import { type DocumentFieldPath, formatDocumentPath } from "../path.ts";
import type { DecodedYaml, DocumentProblem } from "../yaml/yaml.ts";
import { isControllerMachine, type MachineEntry } from "./model.ts";
import { clusterFileSchema } from "./schema.ts";
import type { WrittenDocument, WrittenValue } from "./write.ts";

const formatFilePath = (path: DocumentFieldPath): string =>
  formatDocumentPath(maskSecretKeysInPath(path, clusterFileSchema));

export function toFileFinding(decoded: DecodedYaml, problem: DocumentProblem): Finding {
  const { code, message, hint, path } = problem;
  return {
    severity: getProblemSeverity(problem, false),
    code,
    path: formatFilePath(path),
    message,
    ...(hint === undefined ? {} : { hint }),
    ...decoded.positionOf(locateProblem(decoded, problem)),
  };
}

export interface MachineFinding {
  readonly machine: MachineEntry;
  /** The finding, with its path and position in the cluster file. */
  readonly finding: Finding;
}

/** Moves a finding from a machine's written document to the place in the file that the value came from. */
export function traceFinding(decoded: DecodedYaml, written: WrittenDocument, finding: Finding): Finding {
  const line = (finding.line ?? 1) - 1;
  for (let value: WrittenValue | undefined = written.values[line]; value !== undefined; value = value.parent) {
    const prefix = formatDocumentPath(maskSecretKeysInPath(value.path));
    const rest = finding.path.slice(prefix.length);
    const { origin } = value.tree;
    if (origin === undefined || prefix === "" || !finding.path.startsWith(prefix) || !/^(?:$|[.[])/.test(rest))
      continue;
    const offsetInValue = findOffsetInBlock(written, value, line, finding.column ?? 1);
    const offset = locateProblem(decoded, {
      // A path below the value is not in the file, and is reported at the value's key.
      path: rest === "" ? origin : [...origin, ""],
      code: finding.code,
      ...(offsetInValue === undefined ? {} : { offsetInValue }),
    });
    const path = `${formatFilePath(origin)}${origin[0] === "mesh" || origin[0] === "hub" ? "" : rest}`;
    return { ...finding, path, ...decoded.positionOf(offset) };
  }
  // No block has any part of this path, so the field belongs under `all`.
  const offset = locateProblem(decoded, { path: ["all", ""], code: finding.code });
  return { ...finding, path: finding.path === "" ? "" : `all.${finding.path}`, ...decoded.positionOf(offset) };
}

/** Returns the offset within a string that was written as a literal block, for a position in that block. */
function findOffsetInBlock(
  { lines }: WrittenDocument,
  { tree, line: headerLine }: WrittenValue,
  line: number,
  column: number,
): number | undefined {
  if (tree.kind !== "scalar" || typeof tree.value !== "string" || line <= headerLine) return undefined;
  const lineEnd = tree.value.split("\n", line - headerLine).join("\n").length;
  return lineEnd - Math.max(0, (lines[line]?.length ?? 0) - (column - 1));
}

/** Reports each finding once. If it does not concern every machine that uses its block, the message names them. */
export function groupMachineFindings(
  found: readonly MachineFinding[],
  machines: readonly MachineEntry[],
): readonly Finding[] {
  const controllers = machines.filter(isControllerMachine).length;
  const groups = Map.groupBy(found, ({ finding }) => identifyFinding(finding));
  return [...groups.values()].flatMap((group) => {
    const [first] = group;
    if (first === undefined) return [];
    const { finding, machine } = first;
    const names = [...new Set(group.map((each) => each.machine.name))];
    const block = /^\w+/.exec(finding.path)?.[0];
    const users = block === "controllers" ? controllers : machines.length - (block === "workers" ? controllers : 0);
    const isOwn = names.length === 1 && finding.path.startsWith(`machines[${machine.index}]`);
    if (isOwn || names.length === users) return finding;
    return { ...finding, message: `${finding.message} (for ${formatMachineNames(names)})` };
  });
}

export const identifyFinding = ({ code, path, line, column, message }: Finding): string =>
  JSON.stringify([code, path, line, column, message]);

/** Lists a few names, and counts the rest. */
export const formatMachineNames = (names: readonly string[]): string =>
  names.length <= 5 ? names.join(", ") : `${names.slice(0, 3).join(", ")} and ${names.length - 3} more`;
