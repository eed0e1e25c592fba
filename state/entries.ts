import type { Database } from "./sqlite.ts";

export type EntryStream = "operation" | "event" | "audit";

export interface EntryRow {
  readonly seq: number;
  readonly at_ms: number;
  readonly boot_id: string;
  readonly subject: string;
  readonly kind: string;
  readonly data: string;
}

export interface NewEntryRow {
  readonly atMs: number;
  readonly stream: EntryStream;
  readonly subject: string;
  readonly kind: string;
  readonly data: unknown;
}

/** The append-only table that stores operations, events and audit records. Only prune.ts and a reset delete from it. */
export interface EntryRepository {
  append(entry: NewEntryRow): number;
  /** Returns the entries for one subject, oldest first. */
  of(stream: EntryStream, subject: string): readonly EntryRow[];
  /** Returns the entries of one stream after `seq`, oldest first. */
  since(stream: EntryStream, seq: number, limit: number): readonly EntryRow[];
  /** Returns the most recent entries of one stream, oldest first. */
  last(stream: EntryStream, limit: number): readonly EntryRow[];
  /** Returns the sequence number of a subject's newest entry, or 0 if it has none. */
  lastSeq(stream: EntryStream, subject: string): number;
}

export function createEntryRepository(database: Database, bootId: string): EntryRepository {
  const insert = database.prepare(
    "INSERT INTO entries (at_ms, boot_id, stream, subject, kind, data) VALUES (?, ?, ?, ?, ?, ?)",
  );
  const of = database.prepare<[string, string], EntryRow>(
    "SELECT * FROM entries WHERE stream = ? AND subject = ? ORDER BY seq",
  );
  const since = database.prepare<[string, number, number], EntryRow>(
    "SELECT * FROM entries WHERE stream = ? AND seq > ? ORDER BY seq LIMIT ?",
  );
  const last = database.prepare<[string, number], EntryRow>(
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
