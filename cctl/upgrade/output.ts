/** Formats upgrade plans and a node's releases. All values come from a node, so they must be escaped. */
import type { UpgradeClusterAnswer } from "../../api/upgrade-cluster.ts";
import type { UpgradeAnswer } from "../../api/upgrade.ts";
import { describeRelease, formatKernelArgsLines, formatReleaseLines } from "../../api/messages/upgrade-lines.ts";
import { formatClusterLabel } from "../output/cluster-label.ts";
import { type Colorizer, escapeControlChars } from "../output/printable.ts";
import type { PlannedUpgradeNode, UpgradeCommandOptions } from "./model.ts";
import type { UpgradePhase } from "./phases.ts";
import { decideDrain, isClusteredNode, isControllerNode } from "./plan.ts";
import { formatColumns } from "../../lib/core/columns.ts";

/** Formats the upgrade plan. Identical plans are shown once, with the names of all nodes that share them. */
export function formatUpgradeRolloutPlan(
  phases: readonly UpgradePhase[],
  {
    options,
    backupNodes,
    cluster,
    paint,
  }: {
    readonly options: UpgradeCommandOptions;
    readonly backupNodes: readonly PlannedUpgradeNode[];
    readonly cluster: UpgradeClusterAnswer | undefined;
    readonly paint: Colorizer;
  },
): string {
  const order = phases.flatMap(({ nodes }) => nodes);
  const groups = Map.groupBy(order, (one) =>
    formatNodePlan(one, options.isStageOnly ? [] : clusterLines(one, cluster, options), paint),
  );
  const plans = [...groups].map(
    ([text, nodes]) => `plan for ${escapeControlChars(nodes.map(({ client }) => client.label).join(", "))}\n${text}`,
  );
  if (options.isStageOnly)
    return `${plans.join("")}the release is only staged: nothing restarts until you start the upgrade\n`;
  const backups = backupNodes.map(
    ({ status, plan }) =>
      `${status.hostname} first creates a backup in ${plan.backupFolder}, encrypted to your key and any keys in its document; it is then saved to the current directory`,
  );
  if (backupNodes.length === 0 && order.some(({ plan }) => plan.backupFolder !== undefined)) {
    const reason =
      options.trial.skipBackup === true ? "--no-backup was passed" : "a controller already runs that minor version";
    backups.push(`skipping the backup: ${reason}`);
  }
  const lines = [...warnOfUncheckedImages(order, cluster), ...backups, ...phases.flatMap(({ steps }) => steps)];
  return [...plans, ...lines.map((line) => `${escapeControlChars(line)}\n`)].join("");
}

/** Only the nodes that take the release compare it with their image bundles. */
function warnOfUncheckedImages(
  order: readonly PlannedUpgradeNode[],
  cluster: UpgradeClusterAnswer | undefined,
): readonly string[] {
  const controller = order.find((one) => isControllerNode(one) && one.plan.k0s !== "same");
  const planned = new Set(order.map(({ name }) => name));
  if (controller === undefined || cluster?.nodes.every(({ name }) => planned.has(name)) === true) return [];
  return [
    `the controllers change k0s's images on all nodes; at an offline site, first upload the bundle of k0s ${controller.plan.to.k0sVersion} to the nodes that are not in this plan`,
  ];
}

function formatNodePlan({ status, plan }: PlannedUpgradeNode, extraLines: readonly string[], paint: Colorizer): string {
  const { from, to, k0s, effects, oneWay } = plan;
  const versions =
    k0s === "same" ? `${to.k0sVersion}, unchanged` : `${from.k0sVersion} → ${to.k0sVersion}, a ${k0s} version change`;
  const lines = [
    ...(status.cluster === undefined ? [] : [`cluster ${formatClusterLabel(status.cluster, [status])}`]),
    `release ${describeRelease(from)}${from.digest === to.digest ? ", unchanged" : ` → ${describeRelease(to)}`}`,
    `k0s ${versions}`,
    ...effects,
    ...extraLines,
  ];
  return [
    ...lines.map((line) => `  ${escapeControlChars(line)}\n`),
    ...oneWay.map((line) => `  ${paint(`cannot be rolled back: ${escapeControlChars(line)}`, "yellow")}\n`),
  ].join("");
}

function clusterLines(
  one: PlannedUpgradeNode,
  cluster: UpgradeClusterAnswer | undefined,
  options: UpgradeCommandOptions,
): readonly string[] {
  const lines: string[] = [];
  const drain = decideDrain(one, cluster, options);
  if (drain !== undefined)
    lines.push(drain === true ? "the node is drained first" : `the node is not drained: ${drain}`);
  if (isClusteredNode(one) && cluster === undefined)
    lines.push("no upgrade Lease is taken, so nothing prevents a concurrent upgrade of the cluster");
  const count = cluster?.controlPlane.members.length;
  if (isControllerNode(one) && count !== undefined && count < 3) {
    lines.push(
      `the Kubernetes API is down while the node reboots: the cluster has ${count === 1 ? "only one controller" : "two controllers and needs both for quorum"}`,
    );
  }
  return lines;
}

export function formatUpgradeStatus(answer: UpgradeAnswer, label: string): string {
  const { operation, snapshots, backup } = answer;
  const rows = [
    ["node", label],
    ...formatReleaseLines(answer),
    ...formatKernelArgsLines(answer),
    ...snapshots.map(({ path, at, version }) => ["snapshot", `of ${version}, ${at}: ${path}`]),
    ...(backup === undefined ? [] : [["backup", `of ${backup.version}, ${backup.at}: ${backup.path}`]]),
    ...(operation === undefined
      ? []
      : [["operation", [operation.kind, operation.message, operation.id].filter(Boolean).join(", ")]]),
  ];
  const escaped = rows.map(([name = "", text = ""]) => [name, escapeControlChars(text)] as const);
  return formatColumns(escaped, { width: 13 });
}
