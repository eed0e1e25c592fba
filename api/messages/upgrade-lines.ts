/** Formats a node's releases and kernel arguments, for both cctl and the console. */
import type { ReleaseAnswer, UpgradeAnswer } from "../upgrade.ts";

/** Formats a release as its version and the start of its digest, which distinguishes two builds of one version. */
export const describeRelease = ({ version, digest }: ReleaseAnswer): string => `${version} (${digest.slice(0, 8)})`;

export type LabeledUpgradeStatusLine = readonly [
  label: "running" | "fallback" | "kept" | "target" | "previous" | "failed",
  text: string,
];

export function formatReleaseLines({
  running,
  kept,
  target,
  previous,
  failed,
}: UpgradeAnswer): readonly LabeledUpgradeStatusLine[] {
  const withK0s = (release: ReleaseAnswer): string => `${describeRelease(release)}, k0s ${release.k0sVersion}`;
  // During a trial, the field `running` holds the old release, even after the node has booted the new one.
  const isOnTrial = target?.state === "trial";
  const lines: LabeledUpgradeStatusLine[] = [[isOnTrial ? "fallback" : "running", withK0s(running)]];
  if (kept !== undefined) lines.push(["kept", `${withK0s(kept)}, starts at the next boot`]);
  if (target !== undefined) {
    lines.push(["target", `${withK0s(target)}, ${isOnTrial ? "on trial" : "staged"}`]);
  }
  if (previous !== undefined) lines.push(["previous", withK0s(previous)]);
  for (const release of failed) lines.push(["failed", `${describeRelease(release)}, ${release.at}: ${release.reason}`]);
  return lines;
}

/** Formats the running kernel's arguments and, if the document changes them, the pending ones and the next step. */
export function formatKernelArgsLines({ kernelArgs }: UpgradeAnswer): readonly (readonly [string, string])[] {
  if (kernelArgs === undefined) return [];
  const { running, pending, failure } = kernelArgs;
  const current = ["kernel args", running.join(" ") || "none"] as const;
  if (pending === undefined) return [current];
  const state =
    failure === undefined
      ? "not in effect until you run `cctl upgrade NODE --kernel-args`"
      : `not in effect: rolled back at ${failure.at}: ${failure.reason}`;
  return [current, ["pending args", pending.join(" ") || "none"], ["", state]];
}
