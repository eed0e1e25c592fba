/** Hints and warnings for a document whose `kubernetes.version` differs from the node's k0s. */
import type { CachedReleaseIndex } from "../lib/bundle/index-model.ts";
import type { Document } from "../config/document.ts";
import type { Finding } from "../lib/core/finding.ts";
import { requestsOtherK0sVersion, normalizeK0sVersion } from "./same-meaning.ts";

/**
 * Returns a hint on how to get a k0s version, naming the releases that include it according to the last fetched index.
 */
export function formatK0sUpgradeHint(wanted: string, index: CachedReleaseIndex | undefined): string {
  if (index === undefined) return `k0s comes with the image: cctl upgrade to a release that has ${wanted}`;
  const matchingReleases = index.releases.filter(({ k0sVersion }) => normalizeK0sVersion(k0sVersion) === wanted);
  const versions = [...new Set(matchingReleases.map(({ version }) => version))];
  return versions.length === 0
    ? `k0s comes with the image, and no newer release in the index of ${index.issuedAt} has ${wanted}`
    : `${wanted} comes with release ${versions.join(" or ")}: cctl upgrade to it`;
}

/**
 * Warns about a document that still names the k0s version from before an upgrade. It is only a warning because the
 * document requests no change.
 */
export function lintOutdatedK0sVersion(proposal: Document, k0sVersion: string): readonly Finding[] {
  if (!requestsOtherK0sVersion(proposal, k0sVersion)) return [];
  const runningVersion = normalizeK0sVersion(k0sVersion);
  return [
    {
      severity: "warning",
      code: "k0s-version",
      path: "kubernetes.version",
      message: `the node runs ${runningVersion} since its image was changed, not ${proposal.kubernetes.version ?? ""}`,
      hint: `write ${runningVersion}, or take it out: a first boot of this image would refuse it`,
    },
  ];
}
