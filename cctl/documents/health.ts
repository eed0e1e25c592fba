/** Decides which of a machine's failed health checks fail `cctl cluster apply`, and which are only warnings. */
import { type Fault, formatFault, listFaults, listOtherDriftReasons } from "../../api/checks/faults.ts";
import { describeSecretEncryption } from "../../api/messages/secret-encryption.ts";
import type { NodeAnswer } from "../../api/wire.ts";
import type { Document } from "../../config/document.ts";
import { getValueAtPath } from "../../config/path.ts";
import { parseDuration } from "../../config/values/duration.ts";
import { isOtherChartVersion } from "../../k0s/charts/model.ts";
import { usesCni } from "../../k0s/pod-network.ts";

/** With a CNI of the operator's own, no node is Ready until that has been installed, perhaps with this kubeconfig. */
const READINESS_CODES: ReadonlySet<Fault["code"]> = new Set([
  "node-starting",
  "node-not-ready",
  "node-readiness-unknown",
]);

export interface HealthEvaluation {
  readonly problems: readonly string[];
  readonly warnings: readonly string[];
}

interface Expectations {
  /** The machine's status when the run began. */
  readonly before: NodeAnswer | undefined;
  readonly document: Document;
  readonly skip: ReadonlySet<string>;
}

function failsRun(fault: Fault, { before, document, skip }: Expectations): boolean {
  const { name, code, subject = "", kind } = fault;
  if (READINESS_CODES.has(code) && usesCni(document, "custom")) return false;
  if (code === "etcd-member-down" && skip.has(subject.toLowerCase())) return false;
  if (kind.apply !== "if-new") return kind.apply !== "never";
  return before === undefined || listFaults(before).every((earlier) => earlier.name !== name);
}

/**
 * A drift means that part of the file is not in force, so it fails every run. A change that was pending before the run
 * does not, because the plan has dealt with it. The drift of an array, for example, is left to its health check.
 */
function findConfigProblems(status: NodeAnswer, before: NodeAnswer | undefined): readonly string[] {
  const { state } = status.config;
  if (state === "in-sync") return [];
  const reasons = listOtherDriftReasons(status);
  if (state === "drifted" && reasons.length === 0 && status.config.reasons.length > 0) return [];
  if (state !== "drifted" && before?.bootstrapped === true && before.config.state !== "in-sync") return [];
  return [`configuration: ${[state, ...reasons].join("; ")}`];
}

/** The health check has a grace period, during which the file is not in force either. */
const listUnfinishedRewrite = ({ secretEncryption = "encrypted" }: NodeAnswer): readonly string[] =>
  secretEncryption === "encrypted" ? [] : [describeSecretEncryption(secretEncryption)];

export function evaluateMachineHealth(status: NodeAnswer, expectations: Expectations): HealthEvaluation {
  if (!status.bootstrapped) return { problems: ["not in service"], warnings: [] };
  const faults = listFaults(status);
  const failing = faults.filter((fault) => status.health.verdict === "unhealthy" || failsRun(fault, expectations));
  return {
    problems: [
      ...failing.map(formatFault),
      ...findConfigProblems(status, expectations.before),
      ...listUnfinishedRewrite(status),
    ],
    warnings: faults.filter((fault) => !failing.includes(fault)).map((fault) => `${formatFault(fault)}; ${fault.fix}`),
  };
}

/** Adds its fix to each problem that is a failed check. The lines of a run that is still waiting are shorter without it. */
export function withFixes(problems: readonly string[], status: NodeAnswer | undefined): readonly string[] {
  const fixes = new Map(
    (status === undefined ? [] : listFaults(status)).map((fault) => [formatFault(fault), fault.fix]),
  );
  return problems.map((problem) => (fixes.has(problem) ? `${problem}; ${fixes.get(problem)}` : problem));
}

interface ReportingMachine {
  readonly status: NodeAnswer;
  readonly document: Document;
}

/** Without a worker, or before the operator has installed a CNI, waiting for an add-on's pods would be in vain. */
export const canRunPods = (machines: readonly ReportingMachine[]): boolean =>
  machines.some(({ document }) => document.role !== "controller") &&
  (machines.every(({ document }) => !usesCni(document, "custom")) ||
    machines.some(({ status }) => status.kubernetes?.nodeReady === true));

const NOT_INSTALLED =
  "is not installed; if it was uninstalled, remove it from the file, or reinstall it with `cctl restart NODE k0scontroller` on the leading controller";

/**
 * Lists the document's add-ons that the machine does not report as released at the document's version. A first
 * installation that cannot finish before the cluster runs pods is only a warning.
 */
export function evaluateAddons({ status, document }: ReportingMachine, runsPods: boolean): HealthEvaluation {
  const problems: string[] = [];
  const warnings: string[] = [];
  // A patch that sets charts replaces the add-ons.
  const isReplaced = getValueAtPath(document.k0s.patch, ["spec", "extensions", "helm", "charts"]) !== undefined;
  for (const { name, version: wanted } of isReplaced || document.role === "worker" ? [] : document.addons) {
    const report = status.addons?.find((one) => one.name === name);
    const { state = "pending", version, problem, installing, waitingFor = [] } = report ?? {};
    const isAbsent = state === "pending" && version === undefined;
    const causes = waitingFor.length === 0 ? "" : `: ${waitingFor.join("; ")}`;
    const add = (text: string) => (isAbsent && !runsPods ? warnings : problems).push(`add-on ${name} ${text}${causes}`);
    if (problem !== undefined) problems.push(`add-on ${name}: ${problem}`);
    else if (report === undefined) add("has not been checked by the node yet");
    else if (isOtherChartVersion(wanted, version)) add(`is at version ${version}, but the file has ${wanted}`);
    else if (isAbsent && installing === true) add("is being installed");
    else if (state !== "released") add(isAbsent && causes === "" ? NOT_INSTALLED : `is ${state}`);
  }
  return { problems, warnings };
}

/** Lists the faults of what a machine's document declares, such as a workload or a mount. */
export const listDeclaredFaults = (status: ReportingMachine["status"]): readonly string[] =>
  listFaults(status).flatMap((fault) => (fault.kind.apply === "declared" ? formatFault(fault) : []));

/** Lists the add-ons and the other parts of its document that are not in force on a machine. */
export const listNotInForce = (machine: ReportingMachine, runsPods: boolean): readonly string[] => [
  ...new Set([...listDeclaredFaults(machine.status), ...evaluateAddons(machine, runsPods).problems]),
];

/** Lists, as `MACHINE: PROBLEM`, what the file declares but is not in force on the machines in service. */
export const listClusterDifferences = (
  machines: readonly (ReportingMachine & { readonly label: string })[],
): readonly string[] =>
  machines
    .filter(({ status }) => status.bootstrapped)
    .flatMap((one) => listNotInForce(one, canRunPods(machines)).map((problem) => `${one.label}: ${problem}`));

/** Returns the longest timeout that the document sets for an add-on, or 0 if it sets none. */
export const longestAddonTimeoutMs = (document: Document | undefined): number =>
  Math.max(0, ...(document?.addons ?? []).map(({ timeout = "" }) => parseDuration(timeout) ?? 0));
