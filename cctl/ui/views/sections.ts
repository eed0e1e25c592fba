/** Builds the sections of a node's tabs. */
import type { ConfigStatusAnswer, DiskAnswer, NodeAnswer } from "../../../api/wire.ts";
import { countMembers } from "../../../raid/report.ts";
import { type Operation, isOver } from "../../../state/model.ts";
import { coloured } from "../../output/printable.ts";
import { DISK_COLUMNS, diskCells, operationText, requesterText, time } from "../../output/lists.ts";
import { configStatusText } from "../../output/plan.ts";
import { statusRows } from "../../output/status.ts";
import type { Fact, Line, Section, Tone } from "../model.ts";
import { line, linesOf } from "./lines.ts";
import { hasFailed } from "./look.ts";

/** The `cctl status` row labels that belong on the Storage tab. */
const STORAGE_LABELS = ["volume", "mount", "scrub", "trim", "disk"];
const LABELS_ON_OTHER_TABS = [...STORAGE_LABELS, "array", "overlay", "address"];

/** Returns the `cctl status` rows whose label is wanted. A row without a label is merged into the previous one. */
export function statusFacts(node: NodeAnswer, isWanted: (label: string) => boolean, name?: string): readonly Fact[] {
  const facts: [string, Line[]][] = [];
  for (const [label, text] of statusRows(node, coloured, name)) {
    const last = facts.at(-1);
    if (last !== undefined && (label === "" || label === last[0])) last[1].push(...linesOf(text));
    else facts.push([label, [...linesOf(text)]]);
  }
  return facts.filter(([label]) => isWanted(label));
}

export const table = (title: string, head: readonly string[], rows: readonly (readonly Line[])[]): Section =>
  rows.length === 0 ? { title, note: line("none", "quiet") } : { title, head, rows };

export const statusSections = (node: NodeAnswer, name: string): readonly Section[] => [
  { title: "Status", facts: statusFacts(node, (label) => !LABELS_ON_OTHER_TABS.includes(label), name) },
];

export function storageSections(node: NodeAnswer): readonly Section[] {
  const rows = node.storage.arrays.flatMap((array) => {
    const { name, level, state, members = [], progressPercent } = array;
    const progress = progressPercent === undefined ? "" : `, ${progressPercent.toFixed(0)} %`;
    const arrayCells = [
      line(name, "strong"),
      line(level),
      line(`${state}, ${countMembers(array)}${progress}`, array.active < array.expected ? "bad" : undefined),
    ];
    if (members.length === 0) return [[...arrayCells, [], [], []]];
    return members.map(({ serial, device, state: memberState }, at) => [
      ...(at === 0 ? arrayCells : [[], [], []]),
      line(serial, "code"),
      line(device),
      line(
        memberState,
        memberState === "active" || memberState === "spare" ? undefined : memberState === "rebuilding" ? "warn" : "bad",
      ),
    ]);
  });
  const facts = statusFacts(node, (label) => STORAGE_LABELS.includes(label));
  return [
    table("Arrays", ["array", "level", "state", "serial", "device", "member"], rows),
    ...(facts.length === 0 ? [] : [{ title: "Filesystems and disk health", facts }]),
  ];
}

export function diskSections(disks: readonly DiskAnswer[]): readonly Section[] {
  const cells = (disk: DiskAnswer): readonly Line[] =>
    diskCells(disk).map((text, at) => line(text, DISK_COLUMNS[at] === "SERIAL" ? "code" : undefined));
  return [table("Disks", DISK_COLUMNS, disks.map(cells))];
}

export function configurationSections(answer: ConfigStatusAnswer): readonly Section[] {
  if (answer.state === "in-sync") return [{ title: "In sync", note: line("The node is what was last applied.") }];
  if (answer.state === "unconfigured") return [{ title: "Unconfigured", note: line("The node runs no document yet.") }];
  return [{ title: "What differs", listing: linesOf(configStatusText(answer, coloured)) }];
}

export function operationSections(operations: readonly Operation[]): readonly Section[] {
  const toneOf = (operation: Operation): Tone | undefined =>
    hasFailed(operation) ? "bad" : isOver(operation.phase) ? undefined : "warn";
  const rows = operations.map((operation) => [
    line(time(operation.createdAtMs)),
    line(operation.kind),
    line(operation.phase, toneOf(operation)),
    line(requesterText(operation.requester)),
    line((operation.failureReason ?? operation.message)?.split("\n", 1)[0]),
  ]);
  return [
    ...operations.slice(0, 1).map((latest) => ({ title: "The latest", listing: linesOf(operationText(latest)) })),
    table("Operations", ["began", "kind", "phase", "asked by", "says"], rows),
  ];
}
