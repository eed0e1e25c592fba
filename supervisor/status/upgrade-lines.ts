/** Formats a node's releases, for both cctl and the console. */
import type { ReleaseAnswer, UpgradeAnswer } from "../../api/upgrade.ts";

/** Formats a release as its version and the start of its digest, which distinguishes two builds of one version. */
export const describeRelease = ({ version, digest }: ReleaseAnswer): string => `${version} (${digest.slice(0, 8)})`;

export type LabeledUpgradeStatusLine = readonly [
  label: "running" | "kept" | "target" | "previous" | "failed",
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
  const lines: LabeledUpgradeStatusLine[] = [["running", withK0s(running)]];
  if (kept !== undefined) lines.push(["kept", `${withK0s(kept)}, starts at the next boot`]);
  if (target !== undefined) {
    lines.push(["target", `${withK0s(target)}, ${target.state === "trial" ? "on trial" : "staged"}`]);
  }
  if (previous !== undefined) lines.push(["previous", withK0s(previous)]);
  for (const release of failed) lines.push(["failed", `${describeRelease(release)}, ${release.at}: ${release.reason}`]);
  return lines;
}
