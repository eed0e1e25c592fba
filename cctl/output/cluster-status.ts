/** Formats the text output of `cctl status -f`, in which only the nodes that need attention get their full status. */
import type { NodeAnswer } from "../../api/wire.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { LabeledRow } from "../../lib/core/columns.ts";
import type { Result } from "../../lib/core/result.ts";
import { type Colorizer, escapeControlCharsDeep } from "./printable.ts";
import {
  buildStatusRows,
  formatNodeStatus,
  formatStatusRows,
  formatStatusUnavailable,
  isHealthyAndInSync,
} from "./status.ts";

interface MachineStatus {
  readonly name: string;
  readonly status: Result<{ readonly node: NodeAnswer }, AppError>;
}

/** Formats the machines in the given order. Blank lines surround each status that has several lines. */
export function formatClusterStatus(machines: readonly MachineStatus[], paint: Colorizer): string {
  const nodes = machines.flatMap(({ status }) => (status.ok ? status.value.node : []));
  const texts = machines.map(({ name, status }) => {
    if (!status.ok) return formatStatusUnavailable(name, status.error, paint);
    const { node } = status.value;
    return isHealthyAndInSync(node) && node.operation === undefined
      ? formatHealthyNode(escapeControlCharsDeep(node) as NodeAnswer, paint, name)
      : formatNodeStatus(nameVipHolders(node, nodes), paint, name, true);
  });
  const isLong = (at: number): boolean => texts[at]?.trimEnd().includes("\n") === true;
  return texts.map((text, at) => (at > 0 && (isLong(at) || isLong(at - 1)) ? `\n${text}` : text)).join("");
}

/** A node knows the other holders only by MAC address. One that belongs to none of `nodes` stays as it is. */
function nameVipHolders(node: NodeAnswer, nodes: readonly NodeAnswer[]): NodeAnswer {
  if (node.ha?.others === undefined) return node;
  const others = node.ha.others.map((mac) => nodes.find((one) => one.macAddresses.includes(mac))?.hostname ?? mac);
  return { ...node, ha: { ...node.ha, others } };
}

function formatHealthyNode(node: NodeAnswer, paint: Colorizer, name: string): string {
  const rows = buildStatusRows(node, paint, name, true);
  const summary = [rows[0]?.[1], paint("healthy", "green"), `release ${node.os.booted.version}`];
  if (node.ha?.holder === true) summary.push(`holds the virtual IP ${node.ha.vip}`);
  return formatStatusRows([["node", summary.join(", ")], ...selectWarnings(rows, node, name)]);
}

/** A node's own text cannot contain this character, because it is escaped. */
const WARNING_MARK = "\0";
const markWarnings: Colorizer = (text, colour) => (colour === "yellow" || colour === "red" ? WARNING_MARK : text);
/** On a healthy node, these rows only highlight how it was set up, which needs no action. */
const SETUP_LABELS: ReadonlySet<string> = new Set(["kubernetes", "managed by"]);

/** Selects the highlighted rows, such as a certificate that expires soon, together with the rows that continue them. */
function selectWarnings(rows: readonly LabeledRow[], node: NodeAnswer, name: string): readonly LabeledRow[] {
  const findLabeledRow = (at: number): LabeledRow | undefined =>
    rows.slice(0, at + 1).findLast(([label]) => label !== "");
  const warnings = new Set(
    buildStatusRows(node, markWarnings, name, true).flatMap(([label, text], at) =>
      text.includes(WARNING_MARK) && !SETUP_LABELS.has(label) ? [findLabeledRow(at)] : [],
    ),
  );
  return rows.filter((_, at) => warnings.has(findLabeledRow(at)));
}
