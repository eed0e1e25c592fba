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
  since(stream: HistoryLogKind, seq: number, limit: number): readonly HistoryLogRow[];
  /** Returns the most recent entries of one stream, oldest first. */
  last(stream: HistoryLogKind, limit: number): readonly HistoryLogRow[];
  /** Returns the sequence number of a subject's newest entry, or 0 if it has none. */
  lastSeq(stream: HistoryLogKind, subject: string): number;
}

export function createHistoryEntryRepository(database: Database, bootId: string): HistoryEntryRepository {
  const insert = database.prepare(
    "INSERT INTO entries (at_ms, boot_id, stream, subject, kind, data) VALUES (?, ?, ?, ?, ?, ?)",
  );
  const of = database.prepare<[string, string], HistoryLogRow>(
    "SELECT * FROM entries WHERE stream = ? AND subject = ? ORDER BY seq",
  );
  const since = database.prepare<[string, number, number], HistoryLogRow>(
    "SELECT * FROM entries WHERE stream = ? AND seq > ? ORDER BY seq LIMIT ?",
  );
  const last = database.prepare<[string, number], HistoryLogRow>(
    "SELECT * FROM (SELECT * FROM entries WHERE stream = ? ORDER BY seq DESC LIMIT ?) ORDER BY seq",
  );
  const lastSeq = database.prepare<[string, string], { seq: number | null }>(
    "SELECT max(seq) AS seq FROM entries WHERE stream = ? AND subject = ?",
  );
  return {
    append: ({ atMs, stream, subject, kind, data }) =>
      Number(insert.run(Math.floor(atMs), bootId, stream, subject, kind, JSON.stringify(data)).lastInsertRowid),
    of: (stream, subject) => of.all(stream, subject),
    since: (stream, seq, limit) => since.all(stream, seq, limit),
    last: (stream, limit) => last.all(stream, limit),
    lastSeq: (stream, subject) => lastSeq.get(stream, subject)?.seq ?? 0,
  };
}
