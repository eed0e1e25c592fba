/** Computes the ETags that identify the node's document. */
import type { AppliedConfigBaseline } from "../../state/model.ts";
import type { NodeStateStore } from "../../state/open.ts";

/** Returns the ETag of a baseline. It changes with each recorded baseline, even if the document is the same. */
export const baselineEtag = (baseline: AppliedConfigBaseline): string =>
  `"${baseline.document.id}-${baseline.inputHash.slice(0, 16)}"`;

/** Returns the ETag of GET /v1/config. Before bootstrap, it identifies the last document submitted. */
export function currentEtag({ baseline, documents }: NodeStateStore): string | undefined {
  const recorded = baseline.get();
  if (recorded !== undefined) return baselineEtag(recorded);
  const latest = documents.latest();
  return latest === undefined ? undefined : `"${latest.id}"`;
}

/** Non-admins get a redacted body, so they need a different ETag. */
export const redactedEtag = (etag: string): string => `${etag.slice(0, -1)}-redacted"`;
