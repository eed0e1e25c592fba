/** Formats upgrade plans and a node's releases. All values come from a node, so they must be escaped. */
import type { UpgradeClusterAnswer } from "../../api/upgrade-cluster.ts";
import type { UpgradeAnswer, UpgradePlan } from "../../api/upgrade.ts";
import { describeRelease, formatReleaseLines } from "../../supervisor/status/upgrade-lines.ts";
import { type Colorizer, escapeControlChars } from "../output/printable.ts";
import { isLeaderHostname } from "../cluster/controllers.ts";
import type { PlannedUpgradeNode, UpgradeCommandOptions } from "./model.ts";
import { decideDrain, isClusteredNode, isControllerNode } from "./plan.ts";

/**
 * Formats the upgrade plan. `order` lists the nodes in upgrade order, and `makers` those that make a backup first.
 * Identical plans are shown once, with the names of all nodes that share them.
 */
export function formatUpgradeRolloutPlan(
  order: readonly PlannedUpgradeNode[],
  {
    wish,
    makers,
    cluster,
    paint,
  }: {
    readonly wish: UpgradeCommandOptions;
    readonly makers: readonly PlannedUpgradeNode[];
    readonly cluster: UpgradeClusterAnswer | undefined;
    readonly paint: Colorizer;
  },
): string {
  const groups = Map.groupBy(order, (one) =>
    formatNodePlan(one.plan, wish.isStageOnly ? [] : clusterLines(one, cluster, wish), paint),
  );
  const plans = [...groups].map(
    ([text, nodes]) => `plan for ${escapeControlChars(nodes.map(({ client }) => client.label).join(", "))}\n${text}`,
  );
  if (wish.isStageOnly) return `${plans.join("")}it is only staged now: nothing restarts until it is started\n`;
  const names = order.map(({ node: { hostname } }) =>
    isLeaderHostname(hostname, cluster?.controlPlane.leader) ? `${hostname} (leads)` : hostname,
  );
  const backups = makers.map(
    ({ node, plan }) =>
      `${node.hostname} makes a backup first, into ${plan.backupFolder}, for your key and the document's`,
  );
  if (makers.length === 0 && order.some(({ plan }) => plan.backupFolder !== undefined)) {
    const reason = wish.trial.skipBackup === true ? "as was asked for" : "a controller has that minor version already";
    backups.push(`no backup is made: ${reason}`);
  }
  const lines = [...plans, ...backups.map((line) => `${escapeControlChars(line)}\n`)];
  return `${lines.join("")}${order.length === 1 ? "" : `one at a time: ${escapeControlChars(names.join(", "))}\n`}`;
}

function formatNodePlan(
  { from, to, k0s, effects, oneWay }: UpgradePlan,
  extraLines: readonly string[],
  paint: Colorizer,
): string {
  const versions =
    k0s === "same" ? `${to.k0sVersion}, as before` : `${from.k0sVersion} → ${to.k0sVersion}, another ${k0s} version`;
  const lines = [
    `release ${describeRelease(from)} → ${describeRelease(to)}`,
    `k0s ${versions}`,
    ...effects,
    ...extraLines,
  ];
  return [
    ...lines.map((line) => `  ${escapeControlChars(line)}\n`),
    ...oneWay.map((line) => `  ${paint(`can't be taken back: ${escapeControlChars(line)}`, "yellow")}\n`),
  ].join("");
}

function clusterLines(
  one: PlannedUpgradeNode,
  cluster: UpgradeClusterAnswer | undefined,
  options: UpgradeCommandOptions,
): readonly string[] {
  const lines: string[] = [];
  const drain = decideDrain(one, cluster, options);
  if (drain !== undefined) lines.push(drain === true ? "it is drained first" : `it is not drained: ${drain}`);
  if (isClusteredNode(one) && cluster === undefined)
    lines.push("no Lease keeps others from upgrading its cluster meanwhile");
  const count = cluster?.controlPlane.members.length;
  if (isControllerNode(one) && count !== undefined && count < 3) {
    lines.push(
      `the cluster has no API while it reboots: it has ${count === 1 ? "one controller" : "two controllers, and needs both"}`,
    );
  }
  return lines;
}

export function formatUpgradeStatus(answer: UpgradeAnswer, label: string): string {
  const { operation, snapshots, backup } = answer;
  const rows = [
    ["node", label],
    ...formatReleaseLines(answer),
    ...snapshots.map(({ path, at, version }) => ["snapshot", `of ${version}, ${at}: ${path}`]),
    ...(backup === undefined ? [] : [["backup", `of ${backup.version}, ${backup.at}: ${backup.path}`]]),
    ...(operation === undefined
      ? []
      : [["operation", [operation.kind, operation.message, operation.id].filter(Boolean).join(", ")]]),
  ];
  return rows.map(([name = "", text = ""]) => `${name.padEnd(13)}${escapeControlChars(text)}\n`).join("");
}
