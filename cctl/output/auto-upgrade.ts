/** Formats the rows of `cctl status` about automatic upgrades. */
import type { AutomaticAnswer } from "../../api/auto-upgrade.ts";
import { type Colorizer, escapeControlChars } from "./printable.ts";

const MODE_LABELS = {
  look: "only when told (external)",
  download: "staged by itself",
  apply: "started by itself",
} as const;

const formatTime = (at: string): string => escapeControlChars(at.replace(/\.\d+Z$/, "Z"));

export function formatAutoUpgradeRows(
  automatic: AutomaticAnswer | undefined,
  paint: Colorizer,
): [label: string, text: string][] {
  if (automatic === undefined) return [];
  const { duty, index, available, withheld, postponed } = automatic;
  const indexText =
    index === undefined
      ? "no index seen yet"
      : `index fetched ${formatTime(index.fetchedAt)}, good until ${formatTime(index.expiresAt)}`;
  const lines: string[] = [];
  if (available !== undefined) {
    const { version, k0sVersion, url } = available;
    lines.push(escapeControlChars(`available: ${version}, k0s ${k0sVersion}, ${url}`));
  }
  if (withheld !== undefined) lines.push(escapeControlChars(`not by itself: ${withheld.reason}`));
  if (postponed !== undefined) {
    const { message, since, retryAt } = postponed;
    const when = [since && ` since ${formatTime(since)}`, retryAt && `, next try ${formatTime(retryAt)}`].join("");
    lines.push(paint(escapeControlChars(`postponed${when}: ${message}`), "yellow"));
  }
  return [["upgrades", `${MODE_LABELS[duty]}, ${indexText}`], ...lines.map((line): [string, string] => ["", line])];
}
