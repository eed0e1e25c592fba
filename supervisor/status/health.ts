/** Derives a health check for each part of the node, and an overall verdict, from facts that are already collected. */
import { CHECK_KINDS } from "../../api/checks/table.ts";
import { findArrayProblem } from "../../api/checks/arrays.ts";
import type { CheckIdentity, HealthCheck, HealthProblem } from "../../api/checks/model.ts";
import {
  evaluateVerdict,
  formatCheckName,
  formatK0sUnit,
  joinProblems,
  toFailedCheck,
  toPassedCheck,
} from "../../api/checks/report.ts";
import type { NodeAnswer } from "../../api/wire.ts";
import { findFirewallProblem } from "../../apply/drift.ts";
import { describeKeptAddress } from "../../provision/kept-address/describe.ts";
import type { NetworkOutage } from "../../provision/network/outage.ts";
import { findEncryptionProblems } from "../encryption/problems.ts";
import type { BootstrapStatus } from "../node/lifecycle/bootstrap-status.ts";
import { type DiskMoveBetweenMachines, formatMovedDiskBlockReason } from "../node/lifecycle/machine-change-hold.ts";
import { findSpaceProblems } from "../space/plan.ts";

export interface NodeHealthInputs {
  readonly problems: readonly string[];
  /** The next step if the database is among the `problems`. */
  readonly stateFix?: string | undefined;
  readonly diskMove?: DiskMoveBetweenMachines | undefined;
  readonly isInService: boolean;
  readonly bootstrap: BootstrapStatus["state"];
  readonly kubernetes: NodeAnswer["kubernetes"];
  /** The parts that could not be read in time. They are never reported as healthy. */
  readonly unread: readonly string[];
  readonly space?: NodeAnswer["storage"]["space"];
  readonly arrays: NodeAnswer["storage"]["arrays"];
  readonly mounts: NodeAnswer["storage"]["mounts"];
  readonly volumes: NonNullable<NodeAnswer["storage"]["volumes"]>;
  readonly encryption?: NodeAnswer["encryption"];
  readonly overlay: NodeAnswer["overlay"];
  readonly firewall?: NodeAnswer["firewall"];
  readonly ha: NodeAnswer["ha"];
  readonly addons: NonNullable<NodeAnswer["addons"]>;
  /** Addresses that the node was bootstrapped with but no longer has. */
  readonly gone: readonly string[];
  readonly keptAddress?: NodeAnswer["keptAddress"];
  readonly outage?: NetworkOutage | undefined;
  /** The faults that the watches and the other parts of the status have found. */
  readonly healthProblems: readonly HealthProblem[];
  /** The checks of the watches that are listed even while they pass. */
  readonly watchedChecks?: readonly CheckIdentity[] | undefined;
}

/** A check with a cause has failed, and one without has passed. */
type CheckResult = CheckIdentity & Partial<Omit<HealthProblem, "cause">> & { readonly cause?: string | undefined };

const hasFailed = (result: CheckResult): result is HealthProblem => result.cause !== undefined;
/** These parts only report on the site, and nothing that a document declares depends on them. */
const REPORTS: ReadonlySet<string> = new Set(["backup", "volume-backup", "disk health"]);
const toUnread = (subject: string): HealthProblem => ({
  code: REPORTS.has(subject) ? "report-unread" : "unread",
  subject,
  cause: "could not be read",
});

export function evaluateNodeHealth(inputs: NodeHealthInputs): Pick<NodeAnswer["health"], "verdict" | "checks"> {
  const { problems, diskMove, isInService, encryption } = inputs;
  // The hints for a node in service would mislead while it is held back: a clone must not be given the original's
  // address.
  const isServing = isInService && diskMove === undefined;
  const results: CheckResult[] = [
    { code: "state-unusable", cause: problems.join("; ") || undefined, fix: inputs.stateFix },
  ];
  if (diskMove !== undefined) results.push({ code: "disk-moved", cause: formatMovedDiskBlockReason(diskMove) });
  if (inputs.bootstrap === "failed" && !isInService) results.push({ code: "bootstrap-failed", cause: "failed" });
  if (isServing) results.push(...checkKubernetes(inputs));
  results.push(...inputs.unread.map(toUnread));
  for (const array of inputs.arrays)
    results.push(findArrayProblem(array) ?? { code: "array-degraded", subject: array.name });
  if (encryption !== undefined)
    results.push(joinProblems(findEncryptionProblems(encryption))[0] ?? { code: "encryption-incomplete" });
  if (isServing) results.push(...checkServices(inputs));
  const failed = results.filter(hasFailed);
  const failedNames = new Set(failed.map(formatCheckName));
  const passed = isServing
    ? (inputs.watchedChecks ?? []).filter((each) => !failedNames.has(formatCheckName(each)))
    : [];
  const checks: readonly HealthCheck[] = [...results, ...passed].map((each) =>
    hasFailed(each) ? toFailedCheck(each) : toPassedCheck(each),
  );
  return { verdict: evaluateVerdict(failed), checks };
}

/** The usual fix, to run a backup now, cannot work while k0s is stopped. */
const withBackupFixFor = (kubernetes: NodeAnswer["kubernetes"], problem: HealthProblem): HealthProblem =>
  kubernetes?.active === false && (problem.code === "backup-failed" || problem.code === "backup-missed")
    ? { ...problem, fix: problem.fix ?? "get k0s running first, because a backup needs it" }
    : problem;

function checkKubernetes(inputs: NodeHealthInputs): readonly CheckResult[] {
  const { kubernetes, outage } = inputs;
  return [
    ...findSpaceProblems(inputs.space ?? [], kubernetes),
    ...(outage === undefined ? [] : [outage]),
    { subject: formatK0sUnit(kubernetes), ...checkK0sService(inputs) },
    ...findNodeProblems(kubernetes),
  ];
}

function checkK0sService({ kubernetes, gone, overlay }: NodeHealthInputs): CheckResult {
  if (kubernetes === undefined)
    return { code: "k0s-stopped", cause: "failed to query the k0s service", fix: "see `cctl logs NODE` for the cause" };
  const { active, service, held, ended } = kubernetes;
  if (active) return { code: "k0s-stopped" };
  const stopped = `${service} is not active`;
  const missing = [...gone, ...overlay.filter(({ up }) => !up).map(({ name }) => `overlay ${name}`)];
  if (held !== undefined) return { code: "k0s-blocked", cause: `${stopped}: startup is blocked: ${held}` };
  if (missing.length > 0)
    return { code: "k0s-blocked", cause: `${stopped}: it cannot start without ${missing.join(" and ")}` };
  if (ended === undefined) return { code: "k0s-stopped", cause: stopped };
  return { code: "k0s-restarting", cause: `${stopped}: it exited and is being restarted (${ended})` };
}

/** A worker learns its readiness from a controller. The check of that connection waits for a reboot to end. */
const SILENT_CONTROLLER = {
  summary: "the node gets no response from the controller",
  fix: CHECK_KINDS["controller-unreachable"].fix,
};

function findNodeProblems(kubernetes: NodeAnswer["kubernetes"]): readonly HealthProblem[] {
  const { nodeReady, nodeStarting, nodeMessage } = kubernetes ?? {};
  if (nodeReady === true || nodeMessage === undefined) return [];
  const [code, state] =
    nodeStarting === true
      ? (["node-starting", "starting for the first time"] as const)
      : nodeReady === false
        ? (["node-not-ready", "not ready"] as const)
        : (["node-readiness-unknown", "readiness unknown"] as const);
  const subject = formatK0sUnit(kubernetes);
  const isCutOff = code === "node-readiness-unknown" && subject === "k0sworker";
  return [{ code, subject, cause: `${state}: ${nodeMessage}`, ...(isCutOff && SILENT_CONTROLLER) }];
}

function checkServices(inputs: NodeHealthInputs): readonly CheckResult[] {
  const { gone, outage, firewall, ha } = inputs;
  const results: CheckResult[] = [];
  // After a change of the subnet, a watch knows why the node does not keep the address.
  const explained = inputs.healthProblems.filter(({ code }) => code === "address-lost");
  if (gone.length > 0 && explained.length > 0) results.push(...explained);
  else if (gone.length > 0 && outage?.isCertain !== true) {
    const cause = `this node was bootstrapped with ${gone.join(", ")}, which is no longer assigned to it, so k0s cannot start`;
    results.push({ code: "address-lost", cause });
  }
  const { keptAddress, healthProblems } = inputs;
  const isChangeReported = healthProblems.some(({ code }) => code === "network-changed" || code === "address-lost");
  if (keptAddress !== undefined && !isChangeReported) results.push(describeKeptAddress(keptAddress));
  const unexplained = healthProblems.filter((problem) => !explained.includes(problem));
  results.push(...unexplained.map((problem) => withBackupFixFor(inputs.kubernetes, problem)));
  for (const { name: subject, state } of inputs.volumes) {
    if (state === "open") results.push({ code: "volume-locked", subject });
    else if (state === "locked") results.push({ code: "volume-locked", subject, cause: "locked" });
    else results.push({ code: "volume-device-missing", subject, cause: "the underlying device is missing" });
  }
  // A locked volume cannot get a key, and has a fault already.
  for (const { name: subject, unlock, state, hasRecoveryKey } of inputs.volumes) {
    if (unlock !== "tpm2" || state !== "open" || hasRecoveryKey === undefined) continue;
    results.push({
      code: "volume-key-missing",
      subject,
      cause: hasRecoveryKey ? undefined : "only the TPM can unlock the volume",
    });
  }
  for (const { path, mounted } of inputs.mounts)
    results.push({ code: "not-mounted", subject: path, cause: mounted ? undefined : "not mounted" });
  for (const { name, up } of inputs.overlay)
    results.push({ code: "overlay-down", subject: name, cause: up ? undefined : "down" });
  if (firewall?.state === "unknown") results.push(toUnread("firewall"));
  else if (firewall !== undefined) results.push(findFirewallProblem(firewall) ?? { code: "firewall-changed" });
  for (const { name, problem } of inputs.addons) results.push({ code: "addon-failing", subject: name, cause: problem });
  if (ha?.state !== undefined) results.push(checkVip(ha));
  return results;
}

function checkVip({ vip, holder, others = [], state }: NonNullable<NodeAnswer["ha"]>): CheckResult {
  if (state === "unheld") return { code: "vip-unheld", cause: `no controller responds on ${vip}` };
  if (state !== "contested") return { code: "vip-unheld" };
  const holders = [...(holder === true ? ["this node"] : []), ...others].join(" and ");
  return { code: "vip-contested", cause: `${vip} is held by more than one machine: ${holders}` };
}

/** Returns the cause and the fix of each failed check. */
export const describeFailedChecks = (checks: readonly HealthCheck[]): readonly string[] =>
  checks.flatMap(({ name, ok, message, fix }) => (ok ? [] : `${name}: ${message}; ${fix}`));
