/** Reports how a cluster file and its machines differ, for `cctl diff` and `cctl status`. */
import type { AppError } from "../../lib/core/app-error.ts";
import { err, ok } from "../../lib/core/result.ts";
import { shellQuote } from "../../lib/core/shell-quote.ts";
import { type CctlContext, cctlExitCodes } from "../cli/context.ts";
import { type Known, formatLabels } from "../engine/model.ts";
import { createChangeRecord } from "../engine/record.ts";
import { buildRunReport } from "../engine/report.ts";
import { type ClusterFileNodes, listRespondingNodes, readClusterFileNodes } from "../nodes/cluster-nodes.ts";
import { type NodeStatusResult, queryNodeStatuses } from "../nodes/query-nodes.ts";
import { escapeControlChars } from "../output/printable.ts";
import { toErrorJson } from "../shell/print-failure.ts";
import { printJsonOrYaml } from "../shell/print-response.ts";
import { withUnsavedPins } from "../store/store.ts";
import { type ClusterComparison, compareClusterFile } from "./compare.ts";
import { listDeclaredFaults } from "./health.ts";

const hasDifferences = ({ machines, unlisted }: ClusterComparison): boolean =>
  machines.some(({ differences }) => differences.length > 0) || (unlisted.ok && unlisted.value.length > 0);

const findError = ({ machines, unlisted }: ClusterComparison): AppError | undefined =>
  machines.find(({ error }) => error)?.error ?? (unlisted.ok ? undefined : unlisted.error);

function formatComparison(comparison: ClusterComparison, path: string): string {
  const { unlisted } = comparison;
  // A fault is no edit that a plan could show.
  const machines = comparison.machines.map((machine) => {
    const declared = new Set(machine.status ? listDeclaredFaults(machine.status) : []);
    const { faults = [], edits = [] } = Object.groupBy(machine.differences, (one) =>
      declared.has(one) ? "faults" : "edits",
    );
    return { ...machine, differences: edits, faults };
  });
  const findings = machines.flatMap(({ label, differences, faults, notCompared, error }) =>
    [
      ...(differences.length === 0 ? [] : [`differs from the file: ${differences.join(", ")}`]),
      ...(faults.length === 0 ? [] : [`in the file, but not working: ${faults.join(", ")}`]),
      ...(notCompared.length === 0 ? [] : [`not compared without the admin role: ${notCompared.join(", ")}`]),
      ...(error === undefined ? [] : [`not compared with the file: ${error.message}`]),
    ].map((text) => ({ label, text })),
  );
  return [
    ...[...Map.groupBy(findings, ({ text }) => text)].map(([text, group]) => `${formatLabels(group)}: ${text}`),
    ...(unlisted.ok
      ? unlisted.value.map((name) => `${name}: in the cluster, but not in the file`)
      : [`failed to list the cluster's members: ${unlisted.error.message}`]),
    ...(hasDifferences({ machines, unlisted })
      ? [`to see the plan: cctl cluster apply -f ${shellQuote(path)} --dry-run`]
      : []),
  ]
    .map((line) => `${escapeControlChars(line)}\n`)
    .join("");
}

/** Prints what `cctl status -f` adds below the statuses. Returns true if the machines match the file. */
export async function showFileDifferences(
  context: CctlContext,
  file: ClusterFileNodes,
  statuses: readonly NodeStatusResult[],
): Promise<boolean> {
  const compared = await compareClusterFile(context, file, statuses, { isThorough: false });
  // The command has already reported the machines that gave no status.
  const machines = compared.machines.filter(({ status }) => status !== undefined);
  const text = machines.length === 0 ? "" : formatComparison({ ...compared, machines }, file.path);
  if (text !== "") (context.output === "text" ? context.io.out : context.io.err)(`\n${text}`);
  return !hasDifferences(compared) && findError(compared) === undefined;
}

/** Implements `cctl diff -f CLUSTER_FILE`, for which a node that has drifted from its own document differs too. */
export async function diffClusterFile(context: CctlContext, path: string): Promise<Known<number>> {
  const compared = await queryAndCompare(context, path);
  const comparison = compared.ok ? compared.value : { machines: [], unlisted: compared };
  const { machines, unlisted } = comparison;
  for (const { status, differences } of machines) {
    if (status?.bootstrapped === true && status.config.state !== "in-sync")
      differences.push(`${status.config.state} (${status.config.reasons.join("; ")})`);
  }
  const differs = hasDifferences(comparison);
  // A known difference answers the question, unless a machine did not even give its status.
  const error =
    machines.find((one) => one.error && !one.status)?.error ?? (differs ? undefined : findError(comparison));
  if (context.output !== "text") {
    const reported = machines.map(({ label, status, error: own, ...fields }) => ({
      label,
      status,
      fields: { ...fields, ...(own && { error: toErrorJson(own) }) },
    }));
    const status = differs && error === undefined ? "planned" : undefined;
    const report = buildRunReport({ status, error, changes: createChangeRecord(), machines: reported });
    printJsonOrYaml(context, { ...report, ...(unlisted.ok && { unlisted: unlisted.value }) });
  } else if (compared.ok)
    context.io.out(`${formatComparison(comparison, path)}${differs || error ? "" : "no differences found\n"}`);
  // With its refusal, the error would be printed as a second object.
  if (error !== undefined) return err(toErrorJson(error));
  return ok(differs ? cctlExitCodes.notWished : cctlExitCodes.done);
}

async function queryAndCompare(given: CctlContext, path: string): Promise<Known<ClusterComparison>> {
  const file = await readClusterFileNodes(given, path, { followsFileAddresses: true });
  if (!file.ok) return file;
  const pins = file.value.machines.flatMap(({ pinned }) => pinned ?? []);
  const context = { ...given, store: withUnsavedPins(given.store, pins) };
  const names = pins.map(({ address }) => address);
  const statuses = names.length === 0 ? ok([]) : await queryNodeStatuses(context, { names });
  if (!statuses.ok) return statuses;
  const checked = file.value.checkIdentities(listRespondingNodes(statuses.value));
  return checked.ok ? ok(await compareClusterFile(context, file.value, statuses.value, { isThorough: true })) : checked;
}
