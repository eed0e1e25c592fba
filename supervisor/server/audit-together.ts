/** Rows of the audit that come at the same moment share one wait for the disk. */
import type { AuditRecord } from "../../state/model.ts";
import type { State } from "../../state/open.ts";

type Row = Omit<AuditRecord, "seq">;

const batches = new WeakMap<State, { readonly rows: Row[]; readonly written: Promise<void> }>();

/** Resolves when the row is durable; rejects as `audit.add` throws. */
export function auditTogether(state: State, row: Row): Promise<void> {
  const batch = batches.getOrInsertComputed(state, () => {
    const rows: Row[] = [];
    const written = new Promise((resolve) => setImmediate(resolve)).then(() => {
      batches.delete(state);
      return state.transaction(() => rows.forEach((each) => state.audit.add(each)));
    });
    return { rows, written };
  });
  batch.rows.push(row);
  return batch.written;
}
