/** Formats the plan and the result of `cctl cluster apply`. Control characters in text from the nodes are escaped. */
import type { ApplyAnswer } from "../../api/wire.ts";
import { isSecretContentField } from "../../config/secrets/secret-content.ts";
import { type AppError, appError } from "../../lib/core/app-error.ts";
import { type Finding, formatFinding } from "../../lib/core/finding.ts";
import { shellQuote } from "../../lib/core/shell-quote.ts";
import { formatSize } from "../../lib/core/size.ts";
import type { ApplicationPlan } from "../applications/model.ts";
import { formatApplicationPlan } from "../applications/phases.ts";
import { TWO_CONTROLLERS_NOTE } from "../cluster/controllers.ts";
import { formatLabels } from "../engine/model.ts";
import type { ChangeRecord } from "../engine/record.ts";
import { describeMediaTrust } from "../media/model.ts";
import { formatClusterLabel } from "../output/cluster-label.ts";
import { formatFirstBootPlan } from "../output/first-boot.ts";
import { type HubPeer, formatHubPeers } from "../output/hub-peers.ts";
import { formatErasurePlan } from "../erasure/plan.ts";
import { formatPlanSection } from "../output/plan-section.ts";
import { findLastingWarnings, formatInheritedSettings, formatApplyPlan } from "../output/plan.ts";
import { type Colorizer, escapeControlChars } from "../output/printable.ts";
import { formatRestoreComparison } from "../output/restore-comparison.ts";
import { formatStrandedVolumes } from "../output/stranded-volumes.ts";
import { listVolumeRestoreLines } from "../output/volume-restore.ts";
import {
  type ClusterPlan,
  type Departure,
  type PlannedMachine,
  type Trust,
  isNamedIn,
  listSkippedMachines,
  listUnlistedMembers,
  leavesChangesToNextPlan,
  needsFirstBoot,
} from "./model.ts";
import { listMachineConflicts } from "./plan/conflicts.ts";
import { describeErasedVolumes, describeLastCopies, describeUnreachableVolumes } from "./plan/departure-volumes.ts";
import { listStayingControllers } from "./plan/lint.ts";
import { canDrain } from "./plan/plan.ts";
import { changesOnlyStorage } from "./plan/storage.ts";
import { describeEarlierRestore, describeRestoredState, formatRestore, formatUnusedBackup } from "./restore-output.ts";
import { KUBERNETES_UPGRADE_NOTE } from "../cluster/join-version.ts";
import { formatK0sChange, formatWorkerK0s } from "../output/k0s-change.ts";
import { upgradesKubernetes } from "./plan/versions.ts";

const SHARED_NAME_NOTE =
  "you already have a cluster of this name, and this plan creates a separate one; to tell them apart, choose another name in cluster.name";

const REJOIN_ON_LAN_NOTE =
  "it cannot join again through the tunnel, which the reset cuts; you must then run this command on the site's LAN";

const formatNamesAndAddresses = (machines: readonly PlannedMachine[]): string =>
  machines.map(({ machine, pin }) => `${machine.name} (${escapeControlChars(pin.address)})`).join(", ");

const indent = (lines: readonly string[]): readonly string[] => lines.map((line) => `  ${line}`);

export const toLines = (problems: readonly Finding[]): readonly string[] =>
  problems.flatMap((problem) => formatFinding(problem).split("\n"));

const isRefusing = ({ problems, answer }: PlannedMachine): boolean =>
  problems.length > 0 || (answer?.firstBoot?.problems.length ?? 0) > 0;

export function findPlanRefusal({ machines, departures, problems }: ClusterPlan): AppError | undefined {
  const refusing = [...machines.filter(isRefusing), ...departures.filter((one) => one.problems.length > 0)];
  if (refusing.length + problems.length === 0) return undefined;
  return appError("refused", `the plan was refused${refusing.length === 0 ? "" : ` by ${formatLabels(refusing)}`}`);
}

export const isPlanRefused = (plan: ClusterPlan): boolean => findPlanRefusal(plan) !== undefined;

export function formatClusterPlan(plan: ClusterPlan, paint: Colorizer): string {
  const { machines, departures } = plan;
  const accepting = machines.filter((one) => !isRefusing(one));
  const isResetFirst = plan.nextPlan === "reset";
  const unchanged = accepting.filter((one) =>
    isResetFirst
      ? one.action !== "replace"
      : one.action === "none" && one.pending === undefined && one.needsReboot !== true && !getsOnlySecrets(one),
  );
  // The ID of a wrong machine would be that of another cluster.
  const label = formatClusterLabel(
    plan.cluster.name,
    accepting.map(({ status }) => status),
  );
  const sections = [
    [paint(`plan for cluster ${escapeControlChars(label)}`, "bold")],
    plan.founder !== undefined && plan.restore === undefined && plan.isNameShared === true ? [SHARED_NAME_NOTE] : [],
    formatRestore(plan),
    ...departures.map((one) => formatDeparture(one, plan, paint)),
    ...machines.flatMap((one) =>
      (needsFirstBoot(one) && !isResetFirst) || isRefusing(one) ? [formatMachine(one, plan, paint)] : [],
    ),
    ...listStorageAdditions(plan).map((one) => formatStorage(one, paint)),
    ...(isResetFirst ? [] : [...formatChanges(accepting, paint), ...formatSecretChanges(accepting, paint)]),
    ...listApplications(plan).map((one) => formatApplicationPlan(one, paint)),
    unchanged.length === 0
      ? []
      : [
          `${plan.nextPlan && plan.restore === undefined ? "left for the next plan" : "no change"}: ${formatNamesAndAddresses(unchanged)}`,
        ],
    listLeftAlone(plan),
    listDroppedPeers(plan).map((line) => paint(`warning: ${line}`, "yellow")),
    formatUnusedBackup(plan).map((line) => paint(line, "yellow")),
    toLines(plan.problems).map((line) => paint(line, "red")),
    isPlanRefused(plan) ? [] : formatSteps(plan),
  ];
  return `${sections.flatMap((lines) => (lines.length === 0 ? [] : lines.join("\n"))).join("\n\n")}\n`;
}

export const listApplications = ({ applications = [], nextPlan }: ClusterPlan): readonly ApplicationPlan[] =>
  leavesChangesToNextPlan(nextPlan) ? [] : applications;

function explainMissingReset({ flag, member }: Departure, { machines }: ClusterPlan): string {
  if (flag === "remove")
    return "it is down, so it is not reset; if it ever starts again, run this command again to reset it";
  const machineID = member?.node?.machineID;
  if (machineID !== undefined && machines.some(({ status }) => status.machineID === machineID))
    return "it has been reset, but is still a member of the cluster";
  return "it does not respond, so it is not reset; if it ever starts again with its old data, power it off and wipe its system disk";
}

function formatDeparture(one: Departure, plan: ClusterPlan, paint: Colorizer): readonly string[] {
  const { label, pin, reset, member, problems } = one;
  const inPlace = plan.machines.find((machine) => machine.label === label && machine.action === "replace");
  const goal = problems.length > 0 ? paint("refused", "red") : inPlace ? "reset, then join again" : "remove";
  const notes = [
    // A refused plan may not have asked a running machine for its reset.
    ...(reset === undefined && one.client === undefined ? [explainMissingReset(one, plan)] : []),
    ...(reset !== undefined && member?.node !== undefined && !canDrain(plan, one)
      ? ["its pods are stopped without a drain, because it is not Ready or no other node can take them"]
      : []),
    ...(inPlace && reset?.plan.keepsClaim !== true ? ["you will need the new claim code from its console"] : []),
    ...(inPlace ? describeK0s(inPlace) : []),
    ...(inPlace?.isThroughTunnel === true ? [REJOIN_ON_LAN_NOTE] : []),
  ];
  return [
    `${paint(escapeControlChars(label), "bold")}${pin === undefined ? "" : ` (${escapeControlChars(pin.address)})`}: ${goal}`,
    ...indent(problems.length > 0 ? toLines(problems).map((line) => paint(line, "red")) : notes),
    ...formatPlanSection("erased", reset?.plan.erased ?? []),
    ...formatPlanSection("kept", reset?.plan.kept ?? []),
    ...formatRestoreComparison({ volumes: describeLastCopies(one, canDrain(plan, one)) }),
    ...(one.erasure ? formatErasurePlan(one.erasure) : []),
    ...formatPlanSection("left behind", describeUnreachableVolumes(one)),
    ...formatStrandedVolumes(one.volumes ?? [], one.erasure?.copies),
  ];
}

export function describeTrust(trust: Trust): string {
  if (trust.kind === "pin") return "its fingerprint is in your local node list";
  return trust.kind === "console" ? "you compared its fingerprint with its console" : describeMediaTrust(trust);
}

function describeK0s(one: PlannedMachine): readonly string[] {
  if (one.machine.role === "worker") return formatWorkerK0s(one.k0s);
  // A machine that has its join token has put the change into its own plan.
  const change = one.answer?.firstBoot?.k0s === undefined ? formatK0sChange(one.k0s) : [];
  return [...change, ...(upgradesKubernetes(one) ? [KUBERNETES_UPGRADE_NOTE] : [])];
}

function formatMachine(one: PlannedMachine, plan: ClusterPlan, paint: Colorizer): readonly string[] {
  const { machine, pin, answer, status, secrets } = one;
  const joins = `${machine.name === plan.founder ? (plan.restore ? "restore" : plan.expectedCluster ? "resume or create" : "create") : "join"} the cluster`;
  const steps = answer?.firstBoot?.willInstall === true ? `install, then ${joins}` : joins;
  const goal = isRefusing(one)
    ? paint("refused", "red")
    : one.action === "continue"
      ? `already started; ${joins}`
      : steps;
  const { manufacturer, model, serial } = status.machine ?? {};
  const hardware = [manufacturer, model, serial && `serial ${serial}`].filter(Boolean).join(" ");
  const secretNames = Object.keys(secrets).join(", ");
  const details = [
    ...(status.bootstrapped || hardware === "" ? [] : [`machine: ${hardware}`]),
    ...(status.bootstrapped ? [] : [`trusted: ${describeTrust(one.trust)}`]),
    ...describeK0s(one),
    ...(secretNames === "" ? [] : [`secrets: ${secretNames}`]),
    ...(one.bundles ?? []).map(
      ({ name, path, sizeBytes }) => `image bundle ${name}: ${path} (${formatSize(sizeBytes)})`,
    ),
    // The conflicts have a section of their own.
    ...(status.setup?.error ?? [])
      .slice(0, status.setup?.conflicts && 1)
      .map((line, at) => (at === 0 ? `last attempt: ${line}` : `  ${line}`)),
  ];
  return [
    `${paint(machine.name, "bold")} (${escapeControlChars(pin.address)}), ${machine.role}: ${goal}`,
    ...indent(details.map((line) => escapeControlChars(line))),
    ...indent(answer?.firstBoot === undefined ? [] : formatFirstBootPlan(answer.firstBoot, paint)),
    ...formatRestoreComparison({
      volumes: one.volumeRestore && listVolumeRestoreLines(one.volumeRestore.plan, machine.name),
      conflicts: listMachineConflicts(plan, one),
    }),
    ...indent(toLines(one.problems).map((line) => paint(line, "red"))),
  ];
}

const listStorageAdditions = ({ phases }: ClusterPlan): readonly PlannedMachine[] =>
  phases.flatMap((phase) => (phase.kind === "add-storage" ? phase.nodes : []));

function formatStorage(one: PlannedMachine, paint: Colorizer): readonly string[] {
  const { disks = [], steps = [], consequences = [], warnings = [] } = one.storage?.plan ?? {};
  const details = [...toLines(warnings), ...steps.map(({ title }) => `- ${title}`), ...consequences];
  return [
    `${paint(formatNamesAndAddresses([one]), "bold")}: add storage`,
    ...indent(disks.map((line) => paint(escapeControlChars(line), "red"))),
    ...indent(details.map((line) => escapeControlChars(line))),
  ];
}

const getsOnlySecrets = ({ action, secrets }: PlannedMachine): boolean =>
  action === "none" && Object.keys(secrets).length > 0;

const formatSecretChanges = (machines: readonly PlannedMachine[], paint: Colorizer): readonly (readonly string[])[] =>
  [...Map.groupBy(machines.filter(getsOnlySecrets), ({ secrets }) => Object.keys(secrets).join(", "))].map(
    ([names, group]) => [`${paint(formatNamesAndAddresses(group), "bold")}: change`, `  secrets: ${names}`],
  );

/** Machines whose plans are the same share one section. */
function formatChanges(machines: readonly PlannedMachine[], paint: Colorizer): readonly (readonly string[])[] {
  const changed = machines.flatMap((one) =>
    (one.action === "change" || one.action === "move") && one.answer !== undefined && !changesOnlyStorage(one)
      ? { ...one, answer: one.answer }
      : [],
  );
  // Findings about the document itself were printed when the file was read, with their positions in the file.
  const withoutPositions = (answer: ApplyAnswer): ApplyAnswer => ({
    ...answer,
    warnings: answer.warnings.filter(({ line }) => line === undefined),
    missingSecrets: [],
    inherited: [],
  });
  const format = (answer: ApplyAnswer): string => formatApplyPlan(withoutPositions(answer), "", paint);
  // All controllers get the same secret content, but each has its own fingerprint of it.
  const withoutContent = ({ fields }: ApplyAnswer): ApplyAnswer["fields"] =>
    fields.map((field) => (isSecretContentField(field.path) ? { ...field, old: "", new: "" } : field));
  const groups = Map.groupBy(
    changed,
    ({ action, answer }) => action + format({ ...answer, fields: withoutContent(answer) }),
  );
  return [...groups.values()].map((group) => {
    const text = group[0] === undefined ? "" : format(group[0].answer);
    const secrets = [...new Set(group.flatMap((one) => Object.keys(one.secrets)))].join(", ");
    return [
      `${paint(formatNamesAndAddresses(group), "bold")}: ${group[0]?.action}`,
      ...text.trimEnd().split("\n").slice(1),
      ...(secrets === "" ? [] : [`  secrets: ${secrets}`]),
    ];
  });
}

/** Returns the warnings of unchanged nodes that are about the node and not about the file, such as a changed secret. */
export const formatNodeWarnings = ({ machines }: ClusterPlan): readonly string[] =>
  machines.flatMap(({ machine, action, answer, status, client }) => {
    if (action !== "none" || !status.bootstrapped) return [];
    const warnings = (answer === undefined ? [] : findLastingWarnings(answer)).map(formatFinding);
    const drift =
      status.config.state === "drifted" ? [`warning: the node has drifted; see cctl diff ${client.name}`] : [];
    return [...warnings, ...drift].map((text) => `${machine.name}: ${escapeControlChars(text, "line-feeds")}`);
  });

export const formatClusterInheritedSettings = ({ machines }: ClusterPlan): readonly string[] =>
  formatInheritedSettings([...new Set(machines.flatMap(({ answer }) => answer?.inherited ?? []))]);

export function listDroppedPeers({ machines }: ClusterPlan): readonly string[] {
  const peers = machines.flatMap(({ droppedPeers = [] }) => droppedPeers);
  const lines = peers.map(({ name = "a machine that this run does not see", addresses }) =>
    escapeControlChars(
      `this plan drops ${name} from the mesh, and so cuts it off if it is running: the file gives ${addresses.join(", ")} to another machine`,
    ),
  );
  return [...new Set(lines)];
}

/** Lists the machines that the run does not touch although the operator may expect it to. */
function listLeftAlone(plan: ClusterPlan): readonly string[] {
  const { request, machines, departures } = plan;
  const unlisted = listUnlistedMembers(plan);
  const skipped = listSkippedMachines(plan).map(({ name }) => name);
  const kept = machines.filter(
    ({ machine, status, action, problems }) =>
      isNamedIn(request.replace, machine) && status.bootstrapped && action !== "replace" && problems.length === 0,
  );
  const mayBeCutOff = (name: string): boolean =>
    machines.some(({ droppedPeers }) => droppedPeers?.some((peer) => (peer.name?.toLowerCase() ?? name) === name));
  const gone = [...request.remove].filter((name) => departures.every((one) => one.name !== name));
  return [
    ...(unlisted.ok ? unlisted.value : []).map(
      ({ name }) =>
        `${name} is in the cluster but not in the file${mayBeCutOff(name) ? "" : ", and is left as it is"}; to remove it: ${request.command} --remove ${name}`,
    ),
    ...(unlisted.ok ? [] : ["warning: failed to list the cluster's members; see cctl status"]),
    ...(skipped.length === 0 ? [] : [`skipped until a run without --skip: ${skipped.join(", ")}`]),
    ...kept.map(({ label }) => `${label} is in service and accepts its document, so it is not replaced`),
    ...(isPlanRefused(plan) || !unlisted.ok || plan.restore !== undefined
      ? []
      : gone.map((name) => `${name} is no longer in the cluster`)),
  ].map((line) => escapeControlChars(line));
}

/** A dry run has not checked the machines' health, so it does not speak of it. */
export function formatResult(plan: ClusterPlan, changes: ChangeRecord, degraded: readonly string[] = []): string {
  const count = plan.machines.length;
  const other = listSkippedMachines(plan).length === 0 ? "" : "other ";
  const state = plan.request.isDryRun || degraded.length > 0 ? "in service" : "in service, healthy,";
  const exception =
    degraded.length === 0 ? "" : `, but ${degraded.join(", ")} ${degraded.length === 1 ? "is" : "are"} degraded`;
  const machines =
    count === 1
      ? `${other === "" ? "its" : "the other"} machine is ${state} and matches`
      : `${count === 2 ? "both" : `all ${count}`} ${other}machines are ${state} and match`;
  const summary = `cluster ${plan.cluster.name}: ${changes.isEmpty() ? "no change" : "applied"}; ${machines} the file${exception}`;
  const lines = [
    summary,
    ...indent(changes.isEmpty() ? [] : changes.format()),
    ...describeEarlierRestore(plan, changes),
    ...(plan.phases.length > 0 ? [] : listApplications(plan).map(({ name, notes }) => `data of ${name}: ${notes[0]}`)),
  ].map((line) => escapeControlChars(line));
  return `${[...lines, ...listLeftAlone(plan)].join("\n")}\n`;
}

/** Lists the dead machines that a run has replaced at another address. `plans` are all the plans of the run. */
export function formatDeadAddresses(plans: readonly ClusterPlan[]): string {
  const inUse = new Set(plans.at(-1)?.machines.map(({ pin }) => pin.address));
  const lines = plans
    .flatMap(({ departures }) => departures)
    .flatMap(({ name, flag, pin, client }) =>
      flag === "replace" && client === undefined && pin !== undefined && !inUse.has(pin.address)
        ? `the old ${name} stays in the local node list, so that you can reset it if it starts again; if it is gone for good: cctl forget ${shellQuote(pin.address)}`
        : [],
    );
  return [...new Set(lines)].map((line) => `${escapeControlChars(line)}\n`).join("");
}

/** The hub is known to have the right peers only if every machine responded through it, and none has left. */
export function formatPeersForHub({ cluster, machines, departures }: ClusterPlan, peers: readonly HubPeer[]): string {
  const unchecked = machines.filter(({ isThroughTunnel }) => isThroughTunnel !== true);
  if (cluster.hub === undefined || unchecked.length + departures.length === 0) return "";
  const { endpoint, network } = cluster.hub;
  const note = `Reached on the LAN, so their tunnels are not checked: ${formatLabels(unchecked)}\n`;
  return [
    `\nThe kubeconfig and the nodes' names use the tunnel. The hub ${endpoint} needs exactly these peers in ${network}:\n\n`,
    formatHubPeers(cluster.name, peers),
    unchecked.length === 0 ? "" : note,
  ].join("");
}

const NEXT_PLAN_STEPS = {
  restore: "wait until the backup's workload runs",
  move: "plan again after the move, to make the other changes",
  "interrupted-move": "plan again, to go on with the move",
  "move-cluster": "plan again, if the file has other changes",
  reset: "plan again after the reset, to join the cluster and to make the other changes",
  "members-unknown": "plan again when the cluster's members are known, to remove or replace machines",
  unfinished: "plan again, because the file or another machine has changed since these machines got their documents",
};

export const listSteps = ({ phases, nextPlan, laterSteps = [] }: ClusterPlan): readonly string[] =>
  phases.flatMap(({ steps }) => steps).concat(laterSteps, nextPlan ? NEXT_PLAN_STEPS[nextPlan] : []);

/** The question repeats what cannot be undone. */
export function formatQuestion(plan: ClusterPlan): string {
  const { cluster, machines, departures, nextPlan, restore } = plan;
  const adding = listStorageAdditions(plan);
  const disks = nextPlan === "reset" ? [] : machines.flatMap(({ answer }) => answer?.firstBoot?.disks ?? []);
  const erased = disks.filter(({ effect }) => effect === "erased").length;
  const reset = departures.filter((one) => one.reset !== undefined);
  const old = restore?.oldControllers.map(({ name }) => name) ?? [];
  return [
    restore
      ? `Restore cluster ${cluster.name} ${describeRestoredState(restore)}`
      : `Apply this plan to cluster ${cluster.name}`,
    ...(old.length === 0
      ? []
      : [`confirm that the old ${old.join(", ")} ${old.length === 1 ? "is" : "are"} powered off`]),
    ...(plan.unusedBackup === undefined || plan.expectedCluster ? [] : ["create it empty instead of restoring it"]),
    ...(reset.length === 0 ? [] : [`reset ${formatLabels(reset)}`]),
    ...describeErasedVolumes(plan),
    ...listApplications(plan).flatMap(({ name, rollback }) =>
      rollback?.restores[0] === undefined ? [] : `replace the data of ${name} with its earlier copies`,
    ),
    ...(erased === 0 ? [] : [`erase the data on ${erased} ${erased === 1 ? "disk" : "disks"}`]),
    ...(adding.length === 0 ? [] : [`write to the listed disks of ${formatLabels(adding)}`]),
  ].join(", and ");
}

function formatSteps(plan: ClusterPlan): readonly string[] {
  const steps = listSteps(plan).map((step, at) => `  ${at + 1}. ${escapeControlChars(step)}`);
  const losesQuorum =
    listStayingControllers(plan).length === 2 &&
    plan.phases.some(({ stops }) => stops !== "checked-by-node" && stops.length > 0);
  return steps.length === 0 ? [] : ["steps:", ...steps, ...(losesQuorum ? [TWO_CONTROLLERS_NOTE] : [])];
}
