/** Formats the output of the commands about disk space. */
import { LOWER_EVICTION_HINT, canLowerEvictionThreshold } from "../../api/messages/space.ts";
import type { FilesystemSpace, FreedSpaceAnswer, SpaceConsumer, SpaceUsageAnswer } from "../../api/space.ts";
import { formatSize } from "../../lib/core/size.ts";
import { escapeControlChars, formatAlignedTable } from "./printable.ts";

const formatLines = (lines: readonly string[]): string => lines.map((line) => `${escapeControlChars(line)}\n`).join("");

const formatFilesystems = (filesystems: readonly FilesystemSpace[]): string =>
  formatAlignedTable(
    ["FILESYSTEM", "STATE", "SIZE", "FREE", "FREE INODES", "RESERVE"],
    filesystems.map(({ path, state, sizeBytes, availableBytes, inodes, freeInodes, reserve }) =>
      [
        path,
        state,
        formatSize(sizeBytes),
        formatSize(availableBytes),
        inodes === 0 ? "-" : `${Math.floor((100 * freeInodes) / inodes)} %`,
        reserve === undefined ? "-" : reserve.heldBytes === 0 ? "not held" : formatSize(reserve.heldBytes),
      ].map((cell) => escapeControlChars(cell)),
    ),
  );

const isShort = (filesystems: readonly FilesystemSpace[]): boolean => filesystems.some(({ state }) => state !== "ok");

/** The overview of a node leaves out the dozens of small system directories. */
const isNotable = ({ sizeBytes, inodes, claim }: SpaceConsumer): boolean =>
  sizeBytes >= 1024 * 1024 || inodes >= 1000 || claim !== undefined;

function formatPathWithOwner({ path, pod, claim, note }: SpaceConsumer): string {
  if (note !== undefined) return `${path} (${note})`;
  if (claim !== undefined) return `${path} (claim ${claim})`;
  return pod === undefined ? path : `${path} (pod ${pod})`;
}

export function formatSpaceUsage(usage: SpaceUsageAnswer, node: string, isOverview: boolean): string {
  const shown = isOverview ? usage.consumers.filter(isNotable) : usage.consumers;
  const hidden = usage.consumers.length - shown.length;
  const rows = shown.map((each) =>
    [formatSize(each.sizeBytes), String(each.inodes), each.kind, formatPathWithOwner(each)].map((cell) =>
      escapeControlChars(cell),
    ),
  );
  const nextSteps = [
    "",
    ...(usage.filesystems.some(canLowerEvictionThreshold) ? [LOWER_EVICTION_HINT] : []),
    `remove old logs, unused images and deleted claims: cctl disk free ${node}`,
    `look into a directory:             cctl disk usage ${node} PATH`,
    `delete a volume's files:           cctl disk delete ${node} PATH`,
  ];
  const notes = formatLines([
    ...(hidden === 0 ? [] : [`and ${hidden} more under 1 MiB each`]),
    ...usage.warnings.map((warning) => `warning: ${warning}`),
    ...(isShort(usage.filesystems) ? nextSteps : []),
  ]);
  return `${formatFilesystems(usage.filesystems)}\n${formatAlignedTable(["SIZE", "INODES", "KIND", "PATH"], rows)}${notes}`;
}

export const formatRemovals = ({ removed, problems }: FreedSpaceAnswer, verb: "removed" | "would remove"): string =>
  formatLines([
    ...removed.map(({ name, sizeBytes }) => `${verb} ${name} (${formatSize(sizeBytes)})`),
    ...(removed.length + problems.length === 0 ? ["nothing to remove"] : []),
    ...problems.map((problem) => `error: ${problem}`),
  ]);

export function formatFreedSpace(freed: FreedSpaceAnswer, node: string): string {
  const hints = [
    "",
    `space is still short; see what uses it: cctl disk usage ${node}`,
    "a deleted file keeps its space until the pod that has it open stops",
  ];
  return `${formatRemovals(freed, "removed")}\n${formatFilesystems(freed.filesystems)}${formatLines(isShort(freed.filesystems) ? hints : [])}`;
}
