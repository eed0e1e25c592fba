/** Decides which of a machine's failed health checks fail `cctl cluster apply`, and which are only warnings. */
import type { NodeAnswer } from "../../api/wire.ts";
import type { Document } from "../../config/document.ts";
import { getValueAtPath } from "../../config/path.ts";
import { parseDuration } from "../../config/duration.ts";
import { isOtherChartVersion } from "../../k0s/charts/model.ts";
import { usesCni } from "../../k0s/pod-network.ts";

/** Without these, the machine does not do its part in the cluster, no matter since when they have failed. */
const MEMBERSHIP_CHECKS = /^(?:k0s|node|address|cluster|virtual address|stood down|overlay .*)$/;
/** These describe the site, which a run cannot have changed. A new machine reports them only once it is in service. */
const SITE_CHECKS = /^(?:disk .*|space .*|ups|clock|dns|backup|volume-backup)$/;
/** A failed add-on does not match the file, so it also fails every later run. */
const ADDON_CHECKS = /^add-on /;
const CONFIG_CHECK = "configuration";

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

function listFailedChecks({ health, config, bootstrapped }: NodeAnswer): ReadonlyMap<string, string> {
  const failed = health.checks.flatMap(({ name, ok, message = "failed" }) => (ok ? [] : [[name, message] as const]));
  const differs = bootstrapped && config.state !== "in-sync";
  return new Map([
    ...failed,
    ...(differs ? [[CONFIG_CHECK, [config.state, ...config.reasons].join("; ")] as const] : []),
  ]);
}

export function evaluateMachineHealth(status: NodeAnswer, { before, document, skip }: Expectations): HealthEvaluation {
  if (!status.bootstrapped) return { problems: ["not in service"], warnings: [] };
  const earlier = before === undefined ? new Map<string, string>() : listFailedChecks(before);
  const isTolerated = (name: string): boolean => {
    // With a CNI of the operator's own, no node is Ready until that has been installed, perhaps with this kubeconfig.
    if (name === "node" && usesCni(document, "custom")) return true;
    if (SITE_CHECKS.test(name) || skip.has(name.replace("etcd member ", "").toLowerCase())) return true;
    return earlier.has(name) && !MEMBERSHIP_CHECKS.test(name) && !ADDON_CHECKS.test(name);
  };
  const checks = [...listFailedChecks(status)];
  const format = ([name, message]: readonly [string, string]): string => `${name}: ${message}`;
  if (status.health.verdict === "unhealthy") return { problems: checks.map(format), warnings: [] };
  return {
    problems: checks.filter(([name]) => !isTolerated(name)).map(format),
    // The plan has already warned about a configuration that differed before the run.
    warnings: checks.filter(([name]) => isTolerated(name) && name !== CONFIG_CHECK).map(format),
  };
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
    const { state = "pending", version, problem, waitingFor = [] } = report ?? {};
    const isAbsent = state === "pending" && version === undefined;
    const causes = waitingFor.length === 0 ? "" : `: ${waitingFor.join("; ")}`;
    const add = (text: string) => (isAbsent && !runsPods ? warnings : problems).push(`add-on ${name} ${text}${causes}`);
    if (problem !== undefined) problems.push(`add-on ${name}: ${problem}`);
    else if (report === undefined) add("has not been checked by the node yet");
    else if (isOtherChartVersion(wanted, version)) add(`is at version ${version}, but the file has ${wanted}`);
    else if (state !== "released") add(isAbsent && causes === "" ? NOT_INSTALLED : `is ${state}`);
  }
  return { problems, warnings };
}

/** Lists, as `MACHINE: PROBLEM`, the add-ons in which the machines in service differ from the file. */
export const listAddonDifferences = (
  machines: readonly (ReportingMachine & { readonly label: string })[],
): readonly string[] =>
  machines
    .filter(({ status }) => status.bootstrapped)
    .flatMap((one) => evaluateAddons(one, canRunPods(machines)).problems.map((problem) => `${one.label}: ${problem}`));

/** Returns the longest timeout that the document sets for an add-on, or 0 if it sets none. */
export const longestAddonTimeoutMs = (document: Document | undefined): number =>
  Math.max(0, ...(document?.addons ?? []).map(({ timeout = "" }) => parseDuration(timeout) ?? 0));
