/** Hints and warnings for a document whose `kubernetes.version` differs from the node's k0s. */
import type { CachedReleaseIndex } from "../lib/bundle/index-model.ts";
import type { Document } from "../config/document.ts";
import type { Finding } from "../lib/core/finding.ts";
import { requestsOtherK0sVersion, stripSimulatorSuffix } from "../diff/same-meaning.ts";

/**
 * Returns a hint on how to get a k0s version, naming the releases that include it according to the last fetched index.
 */
export function formatK0sUpgradeHint(wanted: string, index: CachedReleaseIndex | undefined): string {
  if (index === undefined)
    return `k0s is part of the OS image: use cctl upgrade to install a release that includes ${wanted}`;
  const matchingReleases = index.releases.filter(({ k0sVersion }) => stripSimulatorSuffix(k0sVersion) === wanted);
  const versions = [...new Set(matchingReleases.map(({ version }) => version))];
  return versions.length === 0
    ? `k0s is part of the OS image, and no newer release in the index dated ${index.issuedAt} includes ${wanted}`
    : `${wanted} is included in release ${versions.join(" or ")}: use cctl upgrade to install it`;
}

/**
 * Warns about a document that still names the k0s version from before an upgrade. It is only a warning because the
 * document requests no change.
 */
export function lintOutdatedK0sVersion(proposal: Document, k0sVersion: string): readonly Finding[] {
  if (!requestsOtherK0sVersion(proposal, k0sVersion)) return [];
  const runningVersion = stripSimulatorSuffix(k0sVersion);
  return [
    {
      severity: "warning",
      code: "k0s-version",
      path: "kubernetes.version",
      message: `the node has run ${runningVersion} since its image changed, but the document specifies ${proposal.kubernetes.version ?? ""}`,
      hint: `set it to ${runningVersion} or remove it: a first boot of this image would refuse the document`,
    },
  ];
}
