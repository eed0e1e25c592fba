/** Audit rows that arrive together are written in one transaction, so they share one disk sync. */
import type { AuditRecord } from "../../api/records.ts";
import type { NodeStateStore } from "../../state/open.ts";

type AuditRow = Omit<AuditRecord, "seq">;

const batches = new WeakMap<NodeStateStore, { readonly rows: AuditRow[]; readonly written: Promise<void> }>();

/** Resolves when the row is durable, and rejects with whatever `audit.add` throws. */
export function addAuditRowBatched(state: NodeStateStore, row: AuditRow): Promise<void> {
  const batch = batches.getOrInsertComputed(state, () => {
    const rows: AuditRow[] = [];
    const written = new Promise((resolve) => setImmediate(resolve)).then(() => {
      batches.delete(state);
      return state.transaction(() => rows.forEach((each) => state.audit.add(each)));
    });
    return { rows, written };
  });
  batch.rows.push(row);
  return batch.written;
}
