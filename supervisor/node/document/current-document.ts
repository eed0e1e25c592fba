/**
 * Reads the node's current document: the applied one (the baseline), or else the one most recently given to the node.
 */
import type { Document } from "../../../config/document.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT, parseDocument } from "../../../config/load.ts";
import type { StoredDocument } from "../../../state/model.ts";
import type { NodeStateStore } from "../../../state/open.ts";
import type { InheritedSettings } from "../../../config/inherited.ts";
import { isSameJson } from "../../../lib/core/canonical-json.ts";

export interface CurrentNodeDocument {
  readonly stored: StoredDocument;
  readonly document: Document;
  /** The document as written, with the settings of blocks that are turned off. */
  readonly raw?: unknown;
}

/**
 * The returned reader caches the parsed document, because the status is polled every two seconds and a document can be
 * large.
 */
export function createCurrentDocumentReader(
  state: Pick<NodeStateStore, "baseline" | "documents">,
): () => CurrentNodeDocument | undefined {
  let cached: (CurrentNodeDocument & { readonly inherited: InheritedSettings }) | undefined;
  return () => {
    const stored = state.baseline.get()?.document ?? state.documents.latest();
    if (stored === undefined) return undefined;
    const inherited = state.baseline.inherited();
    if (cached?.stored.sha256 === stored.sha256 && isSameJson(cached.inherited, inherited))
      return { ...cached, stored };
    // Skip time-dependent checks such as certificate expiry. They matter when a document is applied, not for one that
    // is already running.
    const { document, raw } = parseDocument(stored.text, { nowMs: NOW_MS_FOR_APPLIED_DOCUMENT, inherited });
    return document === undefined ? undefined : (cached = { stored, document, raw, inherited });
  };
}
