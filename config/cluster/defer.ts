/** Sets aside the errors of a cluster file that do not apply to a value which a node already runs. */
import { type Finding, hasErrors } from "../../lib/core/finding.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT, type ParseDocumentOptions, type ParsedDocument } from "../load.ts";
import { getProblemSeverity } from "../messages/codes.ts";
import { type DocumentFieldPath, formatDocumentPath } from "../path.ts";
import type { DecodedYaml, DocumentProblem } from "../yaml/yaml.ts";
import { toFileFinding } from "./findings.ts";
import { type ClusterMachine, type ClusterMesh, isControllerMachine } from "./model.ts";
import { findAddressConflicts } from "./shared-addresses.ts";

export interface ClusterFileOptions extends ParseDocumentOptions {
  /** Puts such errors in each machine's `deferredErrors`. The caller must check them against what the nodes run. */
  readonly defersErrors?: boolean;
}

type CheckedDocument = Pick<ParsedDocument, "findings" | "document">;

export type DocumentCheck = (text: string, nowMs: number) => CheckedDocument;

const isError = ({ severity }: Finding): boolean => severity === "error";

/** Checks one machine's document. Its errors can be deferred if a node that runs the document accepts it. */
export function checkDeferring(
  check: DocumentCheck,
  text: string,
  { nowMs, defersErrors }: ClusterFileOptions,
): CheckedDocument & { readonly deferred: readonly Finding[] } {
  const asNew = { ...check(text, nowMs), deferred: [] };
  if (defersErrors !== true || !hasErrors(asNew.findings)) return asNew;
  const asApplied = check(text, NOW_MS_FOR_APPLIED_DOCUMENT);
  if (hasErrors(asApplied.findings)) return asNew;
  const { findings } = asNew;
  return { ...asApplied, findings: findings.filter((one) => !isError(one)), deferred: findings.filter(isError) };
}

/** Returns the address conflicts to report now, and the machines with those that are deferred. */
export function checkAddressConflicts(
  decoded: DecodedYaml,
  machines: readonly ClusterMachine[],
  mesh: ClusterMesh | undefined,
  { nowMs, defersErrors, file }: ClusterFileOptions,
): { readonly machines: readonly ClusterMachine[]; readonly conflicts: readonly Finding[] } {
  if (Object.is(nowMs, NOW_MS_FOR_APPLIED_DOCUMENT)) return { machines, conflicts: [] };
  const conflicts: Finding[] = [];
  const deferred = new Map(machines.map((machine) => [machine, [...(machine.deferredErrors ?? [])]]));
  for (const { problem, uses } of findAddressConflicts(machines, mesh)) {
    const finding = { ...toFileFinding(decoded, problem), ...(file && { file }) };
    if (defersErrors !== true || !isError(finding)) conflicts.push(finding);
    else
      for (const { machine, field } of uses)
        deferred.get(machine)?.push({ finding, field: formatDocumentPath(field), isAddressConflict: true });
  }
  return { machines: [...deferred].map(([machine, deferredErrors]) => ({ ...machine, deferredErrors })), conflicts };
}

/** Returns true for an error that an earlier release accepted. */
export const mayBeRunning = (problem: DocumentProblem): boolean =>
  getProblemSeverity(problem, true) !== getProblemSeverity(problem, false);

/** Returns the field of this machine's document that a place in the file sets. Lists merge, so they count as a whole. */
function findDocumentField(path: DocumentFieldPath, machine: ClusterMachine): string | undefined {
  const [block, index] = path;
  if (block === "mesh" || block === "hub") return "wireguard";
  const isOwn = block === "machines" && index === machine.index;
  if (!isOwn && block !== "all" && block !== (isControllerMachine(machine) ? "controllers" : "workers"))
    return undefined;
  const field = path.slice(isOwn ? 3 : 1);
  const list = field.findIndex((part) => typeof part === "number");
  return formatDocumentPath(list < 0 ? field : field.slice(0, list));
}

/** Reports or defers the errors in the file's own text, which the machines' documents no longer show. */
export function checkBlockProblems(
  decoded: DecodedYaml,
  problems: readonly DocumentProblem[],
  machines: readonly ClusterMachine[] = [],
  { nowMs, defersErrors, file }: ClusterFileOptions,
): { readonly machines: readonly ClusterMachine[]; readonly findings: readonly Finding[] } {
  const found = problems.map((problem) => ({
    ...problem,
    finding: { ...toFileFinding(decoded, problem), ...(file && { file }) },
  }));
  if (Object.is(nowMs, NOW_MS_FOR_APPLIED_DOCUMENT))
    return { machines, findings: found.map(({ finding }) => ({ ...finding, severity: "warning" })) };
  if (defersErrors !== true || machines.length === 0)
    return { machines, findings: found.map(({ finding }) => finding) };
  const withErrors = (machine: ClusterMachine): ClusterMachine => {
    const errors = found.flatMap(({ path, finding }) => {
      const field = findDocumentField(path, machine);
      return field === undefined ? [] : { field, finding };
    });
    return { ...machine, deferredErrors: [...(machine.deferredErrors ?? []), ...errors] };
  };
  return { machines: machines.map(withErrors), findings: [] };
}
