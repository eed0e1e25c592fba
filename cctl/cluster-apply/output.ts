/** Formats the plan of `cctl cluster apply`. Control characters in text from the nodes are escaped. */
import type { ApplyAnswer } from "../../api/wire.ts";
import { changesClusterContent } from "../../diff/cluster-content.ts";
import { formatFinding } from "../../lib/core/finding.ts";
import { formatClusterLabel } from "../output/cluster-label.ts";
import { TWO_CONTROLLERS_NOTE } from "../cluster/controllers.ts";
import { describeMediaTrust } from "../media/model.ts";
import { formatFirstBootPlan } from "../output/first-boot.ts";
import { formatApplyPlan } from "../output/plan.ts";
import { type Colorizer, escapeControlChars } from "../output/printable.ts";
import {
  type ClusterPlan,
  type PlannedMachine,
  type Trust,
  formatMachineNames,
  isController,
  listChangesInOrder,
  listSharedChangeControllers,
  needsFirstBoot,
} from "./model.ts";

const SHARED_NAME_NOTE =
  "you already have a cluster of this name, and this plan creates a separate one; to tell them apart, choose another name in cluster.name";

const formatNamesAndAddresses = (machines: readonly PlannedMachine[]): string =>
  machines.map(({ machine, pin }) => `${machine.name} (${escapeControlChars(pin.address)})`).join(", ");

const indent = (lines: readonly string[]): readonly string[] => lines.map((line) => `  ${line}`);

/** Returns the machines that refuse the plan. */
export const listRefusingMachines = ({ machines }: ClusterPlan): readonly PlannedMachine[] =>
  machines.filter(({ problems, answer }) => problems.length > 0 || (answer?.firstBoot?.problems.length ?? 0) > 0);

export function formatClusterPlan(plan: ClusterPlan, paint: Colorizer): string {
  const refusing = new Set(listRefusingMachines(plan));
  const { machines } = plan;
  const accepting = machines.filter((one) => !refusing.has(one));
  const unchanged = accepting.filter(({ action, pending }) => action === "none" && pending === undefined);
  // The ID of a wrong machine would be that of another cluster.
  const label = formatClusterLabel(
    plan.cluster.name,
    accepting.map(({ status }) => status),
  );
  const sections = [
    [paint(`plan for cluster ${escapeControlChars(label)}`, "bold")],
    plan.founder !== undefined && plan.isNameShared === true ? [SHARED_NAME_NOTE] : [],
    ...machines.flatMap((one) =>
      needsFirstBoot(one) || refusing.has(one) ? [formatMachine(one, plan, refusing.has(one), paint)] : [],
    ),
    ...formatChanges(accepting, paint),
    machines.flatMap(({ machine, pending }) =>
      pending === undefined || refusing.size > 0
        ? []
        : `${machine.name}: your unconfirmed change (operation ${escapeControlChars(pending.id)}) is rolled back first`,
    ),
    unchanged.length === 0
      ? []
      : [`${plan.isPartial ? "left for the next plan" : "no change"}: ${formatNamesAndAddresses(unchanged)}`],
    formatUnlisted(plan),
    plan.problems.map((line) => paint(escapeControlChars(line), "red")),
    refusing.size > 0 || plan.problems.length > 0 ? [] : formatOrder(plan),
  ];
  return `${sections.flatMap((lines) => (lines.length === 0 ? [] : lines.join("\n"))).join("\n\n")}\n`;
}

function describeTrust(trust: Trust): string {
  if (trust.kind === "pin") return "its fingerprint is in your local node list";
  return trust.kind === "console" ? "you compared its fingerprint with its console" : describeMediaTrust(trust);
}

function formatMachine(
  one: PlannedMachine,
  plan: ClusterPlan,
  isRefusing: boolean,
  paint: Colorizer,
): readonly string[] {
  const { machine, pin, answer, status, secrets } = one;
  const joins = machine.name === plan.founder ? "create the cluster" : "join the cluster";
  const steps = answer?.firstBoot?.willInstall === true ? `install, then ${joins}` : joins;
  const goal = isRefusing ? paint("refused", "red") : one.action === "continue" ? `already started; ${joins}` : steps;
  const { manufacturer, model, serial } = status.machine ?? {};
  const hardware = [manufacturer, model, serial && `serial ${serial}`].filter(Boolean).join(" ");
  const secretNames = Object.keys(secrets).join(", ");
  const details = [
    ...(status.bootstrapped || hardware === "" ? [] : [`machine: ${hardware}`]),
    ...(status.bootstrapped ? [] : [`trusted: ${describeTrust(one.trust)}`]),
    ...(secretNames === "" ? [] : [`secrets: ${secretNames}`]),
    ...(status.setup?.error ?? []).map((line, at) => (at === 0 ? `last attempt: ${line}` : `  ${line}`)),
  ];
  return [
    `${paint(machine.name, "bold")} (${escapeControlChars(pin.address)}), ${machine.role}: ${goal}`,
    ...indent(details.map((line) => escapeControlChars(line))),
    ...indent(answer?.firstBoot === undefined ? [] : formatFirstBootPlan(answer.firstBoot, paint)),
    ...indent(one.problems.map((line) => paint(escapeControlChars(line), "red"))),
  ];
}

/** Machines whose plans are the same share one section. */
function formatChanges(machines: readonly PlannedMachine[], paint: Colorizer): readonly (readonly string[])[] {
  const changed = machines.flatMap((one) =>
    one.action === "change" && one.answer !== undefined ? { ...one, answer: one.answer } : [],
  );
  // Findings about the document itself were printed when the file was read, with their positions in the file.
  const withoutPositions = (answer: ApplyAnswer): ApplyAnswer => ({
    ...answer,
    warnings: answer.warnings.filter(({ line }) => line === undefined),
    missingSecrets: [],
  });
  const groups = Map.groupBy(changed, ({ answer }) => formatApplyPlan(withoutPositions(answer), "", paint));
  return [...groups].map(([text, group]) => {
    const secrets = [...new Set(group.flatMap((one) => Object.keys(one.secrets)))].join(", ");
    return [
      `${paint(formatNamesAndAddresses(group), "bold")}: change`,
      ...text.trimEnd().split("\n").slice(1),
      ...(secrets === "" ? [] : [`  secrets: ${secrets}`]),
    ];
  });
}

/** Returns the warnings of unchanged nodes that are about the node and not about the file, such as a changed secret. */
export const formatNodeWarnings = ({ machines }: ClusterPlan): readonly string[] =>
  machines.flatMap(({ machine, action, answer, status, client }) => {
    if (action !== "none" || !status.bootstrapped) return [];
    const secrets = (answer?.warnings ?? []).filter(({ code }) => code === "secret-changed").map(formatFinding);
    const drift =
      status.config.state === "drifted" ? [`warning: the node has drifted; see cctl diff ${client.name}`] : [];
    return [...secrets, ...drift].map((text) => `${machine.name}: ${escapeControlChars(text, "line-feeds")}`);
  });

export function formatUnlisted({ unlisted }: ClusterPlan): readonly string[] {
  if (unlisted === undefined) return ["warning: failed to list the cluster's members; see cctl status"];
  return unlisted.map(({ name, selector = "ADDR" }) =>
    escapeControlChars(
      `${name} is in the cluster but not in the file, and is left as it is; to remove it: cctl reset ${selector}`,
    ),
  );
}

function formatOrder({ machines, founder, isPartial }: ClusterPlan): readonly string[] {
  const joining = machines.filter((one) => needsFirstBoot(one) && one.machine.name !== founder);
  const [controllers, workers] = [joining.filter(isController), joining.filter((one) => !isController(one))];
  const shared = listSharedChangeControllers(machines);
  const changed = listChangesInOrder(machines).filter(
    (one) => !shared.includes(one) || one.answer?.fields.some((field) => !changesClusterContent([field])),
  );
  const inService = machines.filter((one) => isController(one) && one.status.bootstrapped);
  const losesQuorum =
    inService.length === 2 && inService.some(({ answer }) => answer?.restarted.includes("k0scontroller"));
  const steps = [
    ...(shared.length === 0
      ? []
      : [`change add-ons, manifests and k0s settings on ${formatMachineNames(shared)} together`]),
    ...(changed.length === 0
      ? []
      : [`change ${formatMachineNames(changed)}${changed.length === 1 ? "" : ", one at a time"}`]),
    ...(founder === undefined ? [] : [`create the cluster on ${founder}`]),
    ...(controllers.length === 0 ? [] : [`join the controllers, one at a time: ${formatMachineNames(controllers)}`]),
    ...(workers.length === 0 ? [] : [`join the workers: ${formatMachineNames(workers)}`]),
    ...(isPartial
      ? ["plan again, because the file or another machine has changed since these machines got their documents"]
      : []),
  ];
  return steps.length === 0
    ? []
    : ["steps:", ...steps.map((step, at) => `  ${at + 1}. ${step}`), ...(losesQuorum ? [TWO_CONTROLLERS_NOTE] : [])];
}

/** The plan for `--output json`. It has neither documents nor secrets. */
export const toPlanJson = (plan: ClusterPlan) => ({
  cluster: plan.cluster.name,
  machines: plan.machines.map(({ machine, pin, action, trust, answer, problems, status }) => ({
    name: machine.name,
    role: machine.role,
    address: pin.address,
    fingerprint: pin.fingerprint,
    ...(status.clusterID === undefined ? {} : { clusterID: status.clusterID }),
    trust: describeTrust(trust),
    action,
    ...(answer === undefined ? {} : { answer }),
    problems,
  })),
  ...(plan.founder === undefined ? {} : { founder: plan.founder }),
  ...(plan.unlisted === undefined ? {} : { unlisted: plan.unlisted.map(({ name }) => name) }),
  problems: plan.problems,
});
