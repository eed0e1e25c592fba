/** Decides which of a machine's failed health checks fail `cctl cluster apply`, and which are only warnings. */
import type { NodeAnswer } from "../../../api/wire.ts";
import type { Document } from "../../../config/document.ts";
import { getValueAtPath } from "../../../config/path.ts";
import { parseDuration } from "../../../config/duration.ts";
import { usesCni } from "../../../k0s/pod-network.ts";

/** Without these, the machine does not do its part in the cluster, no matter since when they have failed. */
const MEMBERSHIP_CHECKS = /^(?:k0s|node|address|cluster|virtual address|stood down|overlay .*)$/;
/** These describe the site, which a run cannot have changed. A new machine reports them only once it is in service. */
const SITE_CHECKS = /^(?:disk .*|space .*|ups|clock|backup|volume-backup)$/;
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
    return earlier.has(name) && !MEMBERSHIP_CHECKS.test(name);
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

/**
 * Lists the document's add-ons that Helm has not installed yet. A first boot does not wait for them, and they
 * fail no health check until Helm gives up.
 */
export function listUnfinishedAddons({ addons = [] }: NodeAnswer, document: Document): readonly string[] {
  // A patch that sets charts replaces the add-ons.
  if (getValueAtPath(document.k0s.patch, ["spec", "extensions", "helm", "charts"]) !== undefined) return [];
  return document.addons.flatMap(({ name }) => {
    const { state = "pending", problem, waitingFor = [] } = addons.find((one) => one.name === name) ?? {};
    if (state === "released" || problem !== undefined) return [];
    return `add-on ${name} is ${state}${waitingFor.length === 0 ? "" : `: ${waitingFor.join("; ")}`}`;
  });
}

/** Returns the longest timeout that the document sets for an add-on, or 0 if it sets none. */
export const longestAddonTimeoutMs = (document: Document | undefined): number =>
  Math.max(0, ...(document?.addons ?? []).map(({ timeout = "" }) => parseDuration(timeout) ?? 0));
