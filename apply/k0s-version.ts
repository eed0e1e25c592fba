/** What an apply says of a `kubernetes.version` that is not the k0s of the node. */
import type { KeptIndex } from "../lib/bundle/index-model.ts";
import type { Document } from "../config/document.ts";
import type { Finding } from "../lib/core/finding.ts";
import { namesOtherK0s, plainK0s } from "./same-meaning.ts";

/** The way to a k0s: by the release that carries it, as far as the last index knows. */
export function wayToK0s(wanted: string, index: KeptIndex | undefined): string {
  if (index === undefined) return `k0s comes with the image: cctl upgrade to a release that has ${wanted}`;
  const carrying = index.releases.filter(({ k0sVersion }) => plainK0s(k0sVersion) === wanted);
  const versions = [...new Set(carrying.map(({ version }) => version))];
  return versions.length === 0
    ? `k0s comes with the image, and no newer release in the index of ${index.issuedAt} has ${wanted}`
    : `${wanted} comes with release ${versions.join(" or ")}: cctl upgrade to it`;
}

/** A document that an upgrade has left behind is still taken, since it asks for no change. */
export function lintLeftBehind(proposal: Document, k0sVersion: string): readonly Finding[] {
  if (!namesOtherK0s(proposal, k0sVersion)) return [];
  const runs = plainK0s(k0sVersion);
  return [
    {
      severity: "warning",
      code: "k0s-version",
      path: "kubernetes.version",
      message: `the node runs ${runs} since its image was changed, not ${proposal.kubernetes.version ?? ""}`,
      hint: `write ${runs}, or take it out: a first boot of this image would refuse it`,
    },
  ];
}
