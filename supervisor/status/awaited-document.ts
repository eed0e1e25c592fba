/** The document of an apply that waits to be confirmed: the node runs it already, while the baseline is the old one. */
import { readRecords } from "../../apply/undo/undo.ts";
import type { Document } from "../../config/document.ts";
import { ANY_TIME, parseDocument } from "../../config/load.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { State } from "../../state/open.ts";

/** Parsed once per apply; undefined while none waits. */
export function awaitedReader(host: Host, stateDir: string, state: State): () => Promise<Document | undefined> {
  let last: { readonly id: string; readonly document: Document | undefined } | undefined;
  return async () => {
    const open = state.operations.running();
    if (open?.phase !== "awaiting-confirmation") return undefined;
    if (last?.id === open.id) return last.document;
    const records = await readRecords(host, stateDir);
    const text = records.ok ? records.value.find(({ operation }) => operation === open.id)?.awaited?.text : undefined;
    if (text === undefined) return undefined;
    last = { id: open.id, document: parseDocument(text, { nowMs: ANY_TIME }).document };
    return last.document;
  };
}
