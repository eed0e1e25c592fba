import type { HistoryEntryRepository, HistoryLogRow } from "./entries.ts";
import type { AuditRecord } from "../api/records.ts";
import { type RefusalLimiter, createRefusalLimiter } from "./refusal-limit.ts";

/** The audit log, which records who made each request and its outcome. It never stores request bodies. */
export interface AuditRepository extends RefusalLimiter {
  add(record: Omit<AuditRecord, "seq">): AuditRecord;
  since(seq: number, limit?: number): readonly AuditRecord[];
  /** Returns the most recent records, oldest first. */
  last(limit?: number): readonly AuditRecord[];
}

const LIMIT = 1000;

export function createAuditRepository(entries: HistoryEntryRepository): AuditRepository {
  const add: AuditRepository["add"] = ({ atMs, route, outcome, requester, status, count }) => {
    const data = { requester, status, ...(count === undefined ? {} : { count }) };
    const seq = entries.append({ atMs, stream: "audit", subject: route, kind: outcome, data });
    return { seq, atMs, route, outcome, ...data };
  };
  return {
    add,
    ...createRefusalLimiter(add),
    since: (seq, limit = LIMIT) => entries.since("audit", seq, limit).map(toRecord),
    last: (limit = LIMIT) => entries.last("audit", limit).map(toRecord),
  };
}

function toRecord(entry: HistoryLogRow): AuditRecord {
  const data = JSON.parse(entry.data) as Pick<AuditRecord, "requester" | "status" | "count">;
  return { seq: entry.seq, atMs: entry.at_ms, route: entry.subject, outcome: entry.kind, ...data };
}
