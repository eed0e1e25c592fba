/** Builds the sections of a node's tabs. */
import type { ConfigStatusAnswer, DiskAnswer, NodeAnswer } from "../../../api/wire.ts";
import { formatRaidMemberCount } from "../../../raid/report.ts";
import { type Operation, isOperationFinished } from "../../../api/records.ts";
import { ansiColorizer } from "../../output/printable.ts";
import {
  DISK_TABLE_HEADERS,
  formatDiskCells,
  formatOperationDetails,
  formatRequester,
  formatTimestamp,
} from "../../output/lists.ts";
import { formatConfigStatus } from "../../output/plan.ts";
import { buildStatusRows } from "../../output/status.ts";
import type { LabeledLines, StyledLine, PageSection, TextTone } from "../model.ts";
import { uiStyledLine, ansiToStyledLines } from "./lines.ts";
import { isFailedOrRolledBack } from "./snapshot.ts";

/** The `cctl status` row labels that belong on the Storage tab. */
const STORAGE_LABELS = ["volume", "mount", "scrub", "trim", "disk"];
const LABELS_ON_OTHER_TABS = [...STORAGE_LABELS, "array", "overlay", "virtual IP"];

/** Returns the `cctl status` rows whose label is wanted. A row without a label is merged into the previous one. */
export function selectStatusRows(
  node: NodeAnswer,
  isWanted: (label: string) => boolean,
  name?: string,
): readonly LabeledLines[] {
  const facts: [string, StyledLine[]][] = [];
  for (const [label, text] of buildStatusRows(node, ansiColorizer, name)) {
    const last = facts.at(-1);
    if (last !== undefined && (label === "" || label === last[0])) last[1].push(...ansiToStyledLines(text));
    else facts.push([label, [...ansiToStyledLines(text)]]);
  }
  return facts.filter(([label]) => isWanted(label));
}

export const tableSection = (
  title: string,
  head: readonly string[],
  rows: readonly (readonly StyledLine[])[],
): PageSection => (rows.length === 0 ? { title, note: uiStyledLine("none", "quiet") } : { title, head, rows });

export const buildStatusTabSections = (node: NodeAnswer, name: string): readonly PageSection[] => [
  { title: "Status", facts: selectStatusRows(node, (label) => !LABELS_ON_OTHER_TABS.includes(label), name) },
];

export function buildStorageTabSections(node: NodeAnswer): readonly PageSection[] {
  const rows = node.storage.arrays.flatMap((array) => {
    const { name, level, state, members, progressPercent } = array;
    const progress = progressPercent === undefined ? "" : `, ${progressPercent.toFixed(0)} %`;
    const arrayCells = [
      uiStyledLine(name, "strong"),
      uiStyledLine(level),
      uiStyledLine(
        `${state}, ${formatRaidMemberCount(array)}${progress}`,
        array.active < array.expected ? "bad" : undefined,
      ),
    ];
    if (members.length === 0) return [[...arrayCells, [], [], []]];
    return members.map(({ serial, device, state: memberState }, at) => [
      ...(at === 0 ? arrayCells : [[], [], []]),
      uiStyledLine(serial, "code"),
      uiStyledLine(device),
      uiStyledLine(
        memberState,
        memberState === "active" || memberState === "spare" ? undefined : memberState === "rebuilding" ? "warn" : "bad",
      ),
    ]);
  });
  const facts = selectStatusRows(node, (label) => STORAGE_LABELS.includes(label));
  return [
    tableSection("Arrays", ["array", "level", "state", "serial", "device", "member"], rows),
    ...(facts.length === 0 ? [] : [{ title: "Filesystems and disk health", facts }]),
  ];
}

export function buildDiskTabSections(disks: readonly DiskAnswer[]): readonly PageSection[] {
  const cells = (disk: DiskAnswer): readonly StyledLine[] =>
    formatDiskCells(disk).map((text, at) =>
      uiStyledLine(text, DISK_TABLE_HEADERS[at] === "SERIAL" ? "code" : undefined),
    );
  return [tableSection("Disks", DISK_TABLE_HEADERS, disks.map(cells))];
}

export function buildConfigurationTabSections(answer: ConfigStatusAnswer): readonly PageSection[] {
  if (answer.state === "in-sync")
    return [{ title: "In sync", note: uiStyledLine("The node matches the last applied document.") }];
  if (answer.state === "unconfigured")
    return [{ title: "Unconfigured", note: uiStyledLine("No document has been applied to the node yet.") }];
  return [{ title: "Differences", listing: ansiToStyledLines(formatConfigStatus(answer, ansiColorizer)) }];
}

export function buildOperationTabSections(operations: readonly Operation[]): readonly PageSection[] {
  const toneOf = (operation: Operation): TextTone | undefined =>
    isFailedOrRolledBack(operation) ? "bad" : isOperationFinished(operation.phase) ? undefined : "warn";
  const rows = operations.map((operation) => [
    uiStyledLine(formatTimestamp(operation.createdAtMs)),
    uiStyledLine(operation.kind),
    uiStyledLine(operation.phase, toneOf(operation)),
    uiStyledLine(formatRequester(operation.requester)),
    uiStyledLine((operation.failureReason ?? operation.message)?.split("\n", 1)[0]),
  ]);
  return [
    ...operations
      .slice(0, 1)
      .map((latest) => ({ title: "Latest operation", listing: ansiToStyledLines(formatOperationDetails(latest)) })),
    tableSection("Operations", ["started", "kind", "phase", "requester", "message"], rows),
  ];
}
