/** While an apply awaits confirmation, the node already runs its document, but the baseline still holds the old one. */
import { readUndoRecords } from "../../apply/undo/undo.ts";
import type { Document } from "../../config/document.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT } from "../../config/load.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { NodeStateStore } from "../../state/open.ts";
import { parseOwnDocument } from "../node/document/own-document.ts";

/**
 * Returns a reader for the document of the apply that awaits confirmation. The reader parses it once per apply, and
 * returns undefined if no apply is waiting.
 */
export function createPendingDocumentReader(
  host: Host,
  stateDir: string,
  state: NodeStateStore,
): () => Promise<Document | undefined> {
  let cached: { readonly id: string; readonly document: Document | undefined } | undefined;
  return async () => {
    const running = state.operations.running();
    if (running?.phase !== "awaiting-confirmation") return undefined;
    if (cached?.id === running.id) return cached.document;
    const records = await readUndoRecords(host, stateDir);
    const text = records.ok
      ? records.value.find(({ operation }) => operation === running.id)?.awaited?.text
      : undefined;
    if (text === undefined) return undefined;
    const { document } = parseOwnDocument(state, text, { nowMs: NOW_MS_FOR_APPLIED_DOCUMENT });
    cached = { id: running.id, document };
    return cached.document;
  };
}
