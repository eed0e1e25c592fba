/** Sets aside the errors of a cluster file that do not apply to a value which a node already runs. */
import { type Finding, hasErrors } from "../../lib/core/finding.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT, type ParseDocumentOptions, type ParsedDocument } from "../load.ts";
import { formatDocumentPath } from "../path.ts";
import type { DecodedYaml } from "../yaml/yaml.ts";
import { toFileFinding } from "./findings.ts";
import type { ClusterMachine, ClusterMesh } from "./model.ts";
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
