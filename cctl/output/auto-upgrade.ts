/** Formats the rows of `cctl status` about automatic upgrades. */
import type { AutomaticAnswer } from "../../api/auto-upgrade.ts";
import { type Colorizer, escapeControlChars } from "./printable.ts";

const MODE_LABELS = {
  look: "manual (external)",
  download: "staged automatically",
  apply: "applied automatically",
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
      ? "no index fetched yet"
      : `index fetched ${formatTime(index.fetchedAt)}, expires ${formatTime(index.expiresAt)}`;
  const lines: string[] = [];
  if (available !== undefined) {
    const { version, k0sVersion, url } = available;
    lines.push(escapeControlChars(`available: ${version}, k0s ${k0sVersion}, ${url}`));
  }
  if (withheld !== undefined) lines.push(escapeControlChars(`held back: ${withheld.reason}`));
  if (postponed !== undefined) {
    const { message, since, retryAt } = postponed;
    const when = [since && ` since ${formatTime(since)}`, retryAt && `, next attempt ${formatTime(retryAt)}`].join("");
    lines.push(paint(escapeControlChars(`postponed${when}: ${message}`), "yellow"));
  }
  return [["upgrades", `${MODE_LABELS[duty]}, ${indexText}`], ...lines.map((line): [string, string] => ["", line])];
}
