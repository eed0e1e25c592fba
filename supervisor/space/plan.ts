/** Decides when a filesystem is low on space, how large the reserve is, and what the health checks say. */
import { formatSummary, joinProblems } from "../../api/checks/report.ts";
import { CHECK_KINDS } from "../../api/checks/table.ts";
import type { HealthProblem } from "../../api/checks/model.ts";
import { LOWER_EVICTION_HINT, canLowerEvictionThreshold } from "../../api/messages/space.ts";
import { type FilesystemSpace } from "../../api/space.ts";
import type { K0sStanding } from "../../k0s/status.ts";
import type { FilesystemStat } from "../../lib/core/ports.ts";
import { formatSize } from "../../lib/core/size.ts";
import { MEMORY_MOUNT_POINTS } from "./model.ts";

const MIB = 1024 * 1024;
const WARNING_PERCENT = 10;
/** The kubelet removes images until 20 % is free, so a wider margin above its 15 % would warn about normal use. */
const EVICTION_MARGIN_PERCENT = 3;
/** A warning ends only this far above its threshold, so that a filesystem at the threshold causes one event. */
const RECOVERY_MARGIN_PERCENT = 1;
/** etcd allocates its log in files of this size. */
const FULL_BYTES = 64 * MIB;
const FULL_INODES = 16;
/** A percentage says little about a filesystem that the node shares with its host. */
const SHARED_WARNING_BYTES = 256 * MIB;

const percentOf = (amount: number, percent: number): number => Math.floor((amount * percent) / 100);

/** The reserve is never larger than the margin that backups and upgrades leave free, so it can count as part of it. */
export const planReserveBytes = (sizeBytes: number): number =>
  Math.min(256, Math.floor(percentOf(sizeBytes, 5) / MIB)) * MIB;

const isLowOnInodes = ({ inodes, freeInodes }: FilesystemStat, marginPercent = 0): boolean =>
  freeInodes < percentOf(inodes, WARNING_PERCENT + marginPercent);
const isOutOfInodes = ({ inodes, freeInodes }: FilesystemStat): boolean => inodes > 0 && freeInodes < FULL_INODES;

export function evaluateFilesystem(
  path: string,
  stat: FilesystemStat,
  { isShared, evictionPercent }: { readonly isShared: boolean; readonly evictionPercent: number | undefined },
): FilesystemSpace {
  const { sizeBytes, availableBytes } = stat;
  const percent = Math.max(WARNING_PERCENT, (evictionPercent ?? 0) + EVICTION_MARGIN_PERCENT);
  const warningBytes = Math.min(percentOf(sizeBytes, percent), isShared ? SHARED_WARNING_BYTES : sizeBytes);
  const isFull = availableBytes < Math.min(FULL_BYTES, percentOf(sizeBytes, 2)) || isOutOfInodes(stat);
  const isLow = availableBytes < warningBytes || (!isShared && isLowOnInodes(stat));
  return {
    path,
    state: isFull ? "full" : isLow ? "low" : "ok",
    ...stat,
    warningBytes,
    ...(evictionPercent !== undefined && { evictionBytes: percentOf(sizeBytes, evictionPercent) }),
  };
}

/** Checks whether the filesystem stays clear of a warning after `moreBytes` are written. */
export const hasSpaceToSpare = (space: FilesystemSpace, moreBytes = 0): boolean =>
  space.availableBytes - moreBytes >= space.warningBytes + percentOf(space.sizeBytes, RECOVERY_MARGIN_PERCENT) &&
  !isLowOnInodes(space, RECOVERY_MARGIN_PERCENT);

/** Decides whether deleted data must go early. While there is only a warning, it stays unless erasing it would end that. */
export function needsDeletedData(space: FilesystemSpace, keptBytes: number): boolean {
  const { state, availableBytes, warningBytes, evictionBytes = 0 } = space;
  if (state !== "low") return state === "full";
  return availableBytes < evictionBytes || availableBytes + keptBytes >= warningBytes;
}

const SHORTAGE_CODES = {
  bytes: { full: "space-full", low: "space-low" },
  inodes: { full: "inodes-exhausted", low: "inodes-low" },
} as const;

/** Describes a filesystem that is low or full, and the way out. */
export function describeShortage(space: FilesystemSpace): HealthProblem {
  const { path: subject, availableBytes, evictionBytes, reserve } = space;
  const isInodes = isOutOfInodes(space) || availableBytes >= space.warningBytes;
  const isFull = space.state === "full";
  const code = SHORTAGE_CODES[isInodes ? "inodes" : "bytes"][isFull ? "full" : "low"];
  const nearly = isFull ? "" : "almost ";
  const amount = isInodes
    ? `${nearly}out of inodes, ${space.freeInodes} of ${space.inodes} free`
    : `${nearly}full, ${formatSize(availableBytes)} of ${formatSize(space.sizeBytes)} free`;
  if (MEMORY_MOUNT_POINTS.includes(subject))
    return { code, subject, cause: amount, fix: "it is in memory, and `cctl reboot NODE` clears it" };
  const eviction =
    isInodes || evictionBytes === undefined ? "" : `; pods are evicted below ${formatSize(evictionBytes)}`;
  const fixes = [CHECK_KINDS[code].fix];
  if (isFull && !isInodes && (reserve?.heldBytes ?? 0) > 0)
    fixes.push("if Kubernetes refuses writes, run `cctl disk release-reserve NODE`");
  if (canLowerEvictionThreshold(space)) fixes.push(LOWER_EVICTION_HINT);
  return { code, subject, cause: `${amount}${eviction}`, fix: fixes.join("; ") };
}

const PRESSURE_HINTS: Readonly<Record<string, string>> = {
  DiskPressure: "see what uses the disk with `cctl disk usage NODE`",
  MemoryPressure: "find the pods that use the memory with `kubectl top pods -A`",
  PIDPressure: "a pod runs too many processes; see `kubectl get events -A --field-selector reason=Evicted`",
};

export const describePressure = (condition: string): HealthProblem => ({
  code: "node-pressure",
  subject: condition,
  cause: `the kubelet reports ${condition}, so it evicts pods and refuses new ones`,
  fix: PRESSURE_HINTS[condition],
});

export function findSpaceProblems(
  filesystems: readonly FilesystemSpace[],
  kubernetes: Pick<K0sStanding, "nodePressure" | "service"> | undefined,
): readonly HealthProblem[] {
  const ofKubelet = filesystems.filter(({ evictionBytes }) => evictionBytes !== undefined);
  const hasSpace =
    ofKubelet.length > 0 &&
    ofKubelet.every(({ state, availableBytes, evictionBytes = 0 }) => state === "ok" && availableBytes > evictionBytes);
  const short = ofKubelet.find(({ state }) => state !== "ok");
  const describeDiskPressure = (problem: HealthProblem): HealthProblem => {
    // Evicting pods frees a little, so the cause may be left as a mere warning, which ranks below its effect.
    if (short !== undefined) return { ...problem, summary: `${formatSummary(describeShortage(short))} (DiskPressure)` };
    if (!hasSpace) return problem;
    const fix = `that ends five minutes after space was freed, or with \`cctl restart NODE ${kubernetes?.service}\``;
    return { ...problem, cause: "the kubelet still reports DiskPressure and refuses new pods", fix };
  };
  const pressure = (kubernetes?.nodePressure ?? [])
    .map(describePressure)
    .map((problem) => (problem.subject === "DiskPressure" ? describeDiskPressure(problem) : problem));
  return [...filesystems.filter(({ state }) => state !== "ok").map(describeShortage), ...joinProblems(pressure)];
}
