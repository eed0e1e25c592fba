/** While an apply awaits confirmation, the node already runs its document, but the baseline still holds the old one. */
import { readRecords } from "../../apply/undo/undo.ts";
import type { Document } from "../../config/document.ts";
import { ANY_TIME, parseDocument } from "../../config/load.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { State } from "../../state/open.ts";

/**
 * Returns a reader for the document of the apply that awaits confirmation. The reader parses it once per apply, and
 * returns undefined if no apply is waiting.
 */
export function awaitedReader(host: Host, stateDir: string, state: State): () => Promise<Document | undefined> {
  let cached: { readonly id: string; readonly document: Document | undefined } | undefined;
  return async () => {
    const running = state.operations.running();
    if (running?.phase !== "awaiting-confirmation") return undefined;
    if (cached?.id === running.id) return cached.document;
    const records = await readRecords(host, stateDir);
    const text = records.ok
      ? records.value.find(({ operation }) => operation === running.id)?.awaited?.text
      : undefined;
    if (text === undefined) return undefined;
    cached = { id: running.id, document: parseDocument(text, { nowMs: ANY_TIME }).document };
    return cached.document;
  };
}
