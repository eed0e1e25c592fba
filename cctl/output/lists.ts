/**
 * Formats services, disks, operations, events and audit records as text. All values come from a node, so they must be
 * escaped.
 */
import type { AuditLine, DiskAnswer, EventsLine, OperationsAnswer, ServiceAnswer } from "../../api/wire.ts";
import type { Operation, Requester } from "../../api/records.ts";
import { formatSize } from "../../lib/core/size.ts";
import { escapeControlChars, formatAlignedTable } from "./printable.ts";
import { formatColumns, toLabeledRows } from "../../lib/core/columns.ts";

export const formatTimestamp = (atMs: number): string => new Date(atMs).toISOString().replace(/\.\d+Z$/, "Z");

export function formatRequester(requester: Requester): string {
  if (requester.kind !== "operator") return requester.kind;
  // A client that is claiming the node has no certificate yet, so only its address is known.
  const who = requester.name === "" ? "anonymous" : requester.name;
  return `${who} (${requester.role}, ${requester.address})`;
}

export function formatServiceTable(services: readonly ServiceAnswer[]): string {
  const rows = services.map(({ unit, activeState, subState, restarts, isRestartable }) => [
    unit,
    `${activeState} (${subState})`,
    String(restarts),
    isRestartable ? "yes" : "no",
  ]);
  return formatAlignedTable(["UNIT", "STATE", "RESTARTS", "RESTARTABLE"], rows);
}

export const DISK_TABLE_HEADERS = ["DISK", "SIZE", "KIND", "MODEL", "SERIAL", "USABLE", "REASON"];

export const formatDiskCells = (disk: DiskAnswer): readonly string[] => [
  disk.path,
  formatSize(disk.sizeBytes),
  `${disk.bus} ${disk.type}`,
  disk.identity.model ?? "",
  disk.identity.serial ?? "",
  disk.usable ? "yes" : "no",
  disk.reason,
];

export const formatDiskTable = (disks: readonly DiskAnswer[]): string =>
  formatAlignedTable(DISK_TABLE_HEADERS, disks.map(formatDiskCells));

/**
 * Formats the operations list. A failure reason can span many lines (such as one per disk), so only the newest
 * operation shows all of them; the others show the first.
 */
export function formatOperationTable({ operations }: OperationsAnswer): string {
  const [newest] = operations;
  const rows = operations.map((operation) => [
    operation.id,
    formatTimestamp(operation.createdAtMs),
    operation.kind,
    operation.phase,
    formatRequester(operation.requester),
    (operation.failureReason ?? operation.message ?? "").split("\n", 1)[0] ?? "",
  ]);
  const [head, first, ...others] = formatAlignedTable(["ID", "STARTED", "KIND", "PHASE", "REQUESTER", ""], rows).split(
    "\n",
  );
  const details = (newest?.failureReason ?? "").split("\n").slice(1);
  return [head, first, ...details.map((line) => `  ${escapeControlChars(line)}`), ...others].join("\n");
}

export function formatOperationDetails(operation: Operation): string {
  const head: [string, string | undefined][] = [
    ["operation", operation.id],
    ["kind", operation.kind],
    ["phase", operation.phase],
    ["requester", formatRequester(operation.requester)],
    ["started", formatTimestamp(operation.createdAtMs)],
    ["ended", operation.endedAtMs === undefined ? undefined : formatTimestamp(operation.endedAtMs)],
    ["progress", operation.message],
    ["failed", operation.failureReason],
    ["version", operation.version],
  ];
  const rows = head.flatMap(([label, text]) =>
    text === undefined ? [] : toLabeledRows(label, escapeControlChars(text, "line-feeds").split("\n")),
  );
  let output = formatColumns(rows, { width: 11 });
  const marks = { pending: " ", running: ">", done: "+", skipped: "=", failed: "!" } as const;
  for (const step of operation.steps) {
    const elapsed =
      // The duration is meaningless if the clock was set back during the step.
      step.startedAtMs === undefined || step.endedAtMs === undefined || step.endedAtMs < step.startedAtMs
        ? ""
        : `  ${((step.endedAtMs - step.startedAtMs) / 1000).toFixed(1)} s`;
    output += `  ${marks[step.state]} ${escapeControlChars(step.title)}${elapsed}\n`;
  }
  return output;
}

export function formatEventLine({ seq, atMs, severity, kind, message }: EventsLine): string {
  return `${escapeControlChars([seq, formatTimestamp(atMs), severity.padEnd(7), kind, message].join("  "))}\n`;
}

export function formatAuditLine({ seq, atMs, requester, route, status, outcome, count = 1 }: AuditLine): string {
  const result = count > 1 ? `${outcome} (last of ${count} refused requests)` : outcome;
  return `${escapeControlChars([seq, formatTimestamp(atMs), status, route, formatRequester(requester), result].join("  "))}\n`;
}
