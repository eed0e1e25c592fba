/** Plans of upgrades, and which releases a node has. Everything in them came from a node. */
import type { UpgradeAnswer, UpgradePlan } from "../../contract/upgrade.ts";
import { describeRelease, releaseLines } from "../../supervisor/status/upgrade-lines.ts";
import { type Paint, printable } from "../printable.ts";

export function upgradePlanText({ from, to, k0s, effects, oneWay }: UpgradePlan, label: string, paint: Paint): string {
  const versions =
    k0s === "same" ? `${to.k0sVersion}, as before` : `${from.k0sVersion} → ${to.k0sVersion}, another ${k0s} version`;
  const lines = [`release ${describeRelease(from)} → ${describeRelease(to)}`, `k0s ${versions}`, ...effects];
  return [
    `plan for ${printable(label)}\n`,
    ...lines.map((line) => `  ${printable(line)}\n`),
    ...oneWay.map((line) => `  ${paint(`can't be taken back: ${printable(line)}`, "yellow")}\n`),
  ].join("");
}

export function upgradeStatusText(answer: UpgradeAnswer, label: string): string {
  const { operation, snapshots } = answer;
  const rows = [
    ["node", label],
    ...releaseLines(answer),
    ...snapshots.map(({ path, at, version }) => ["snapshot", `of ${version}, ${at}: ${path}`]),
    ...(operation === undefined
      ? []
      : [["operation", [operation.kind, operation.message, operation.id].filter(Boolean).join(", ")]]),
  ];
  return rows.map(([name = "", text = ""]) => `${name.padEnd(13)}${printable(text)}\n`).join("");
}
