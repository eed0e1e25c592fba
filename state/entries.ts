import type { Database } from "./sqlite.ts";

export type HistoryLogKind = "operation" | "event" | "audit";

export interface HistoryLogRow {
  readonly seq: number;
  readonly at_ms: number;
  readonly boot_id: string;
  readonly subject: string;
  readonly kind: string;
  readonly data: string;
}

export interface NewHistoryEntryRow {
  readonly atMs: number;
  readonly stream: HistoryLogKind;
  readonly subject: string;
  readonly kind: string;
  readonly data: unknown;
}

/** The append-only table that stores operations, events and audit records. Only prune.ts and a reset delete from it. */
export interface HistoryEntryRepository {
  append(entry: NewHistoryEntryRow): number;
  /** Returns the entries for one subject, oldest first. */
  of(stream: HistoryLogKind, subject: string): readonly HistoryLogRow[];
  /** Returns the entries of one stream after `seq`, oldest first. */
  since(stream: "event" | "audit", seq: number, limit: number): readonly HistoryLogRow[];
  /** Returns the most recent entries of one stream, oldest first. */
  last(stream: "event" | "audit", limit: number): readonly HistoryLogRow[];
  /** Returns the sequence number of a subject's newest entry, or 0 if it has none. */
  lastSeq(stream: HistoryLogKind, subject: string): number;
}

/** `onLogWrite` is called after each new event or audit record. */
export function createHistoryEntryRepository(
  database: Database,
  bootId: string,
  onLogWrite?: () => void,
): HistoryEntryRepository {
  const insert = database.prepare(
    "INSERT INTO entries (at_ms, boot_id, stream, subject, kind, data) VALUES (?, ?, ?, ?, ?, ?)",
  );
  const of = database.prepare<[string, string], HistoryLogRow>(
    "SELECT * FROM entries WHERE stream = ? AND subject = ? ORDER BY seq",
  );
  const prepareLog = (filter: string) => ({
    since: database.prepare<[number, number], HistoryLogRow>(
      `SELECT * FROM entries WHERE ${filter} AND seq > ? ORDER BY seq LIMIT ?`,
    ),
    last: database.prepare<[number], HistoryLogRow>(`SELECT * FROM entries WHERE ${filter} ORDER BY seq DESC LIMIT ?`),
  });
  // Both logs are read in the order of an index, so that a page never sorts the whole log. Events all have the same
  // subject. For the audit log, the plus sign makes SQLite use the primary key.
  const logs = { event: prepareLog("stream = 'event' AND subject = ''"), audit: prepareLog("+stream = 'audit'") };
  const lastSeq = database.prepare<[string, string], { seq: number | null }>(
    "SELECT max(seq) AS seq FROM entries WHERE stream = ? AND subject = ?",
  );
  return {
    append({ atMs, stream, subject, kind, data }) {
      const { lastInsertRowid } = insert.run(Math.floor(atMs), bootId, stream, subject, kind, JSON.stringify(data));
      if (stream !== "operation") onLogWrite?.();
      return Number(lastInsertRowid);
    },
    of: (stream, subject) => of.all(stream, subject),
    since: (stream, seq, limit) => logs[stream].since.all(seq, limit),
    last: (stream, limit) => logs[stream].last.all(limit).reverse(),
    lastSeq: (stream, subject) => lastSeq.get(stream, subject)?.seq ?? 0,
  };
}
