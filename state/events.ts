import type { HistoryEntryRepository, HistoryLogRow } from "./entries.ts";
import type { EventRecord } from "../api/records.ts";

export interface EventRepository {
  add(event: Pick<EventRecord, "atMs" | "kind" | "severity" | "message">): EventRecord;
  since(seq: number, limit?: number): readonly EventRecord[];
  /** Returns the most recent events, oldest first. */
  last(limit?: number): readonly EventRecord[];
}

const LIMIT = 1000;

export function createEventRepository(entries: HistoryEntryRepository): EventRepository {
  return {
    add({ atMs, kind, severity, message }) {
      const seq = entries.append({ atMs, stream: "event", subject: "", kind, data: { severity, message } });
      return { seq, atMs, kind, severity, message };
    },
    since: (seq, limit = LIMIT) => entries.since("event", seq, limit).map(toEvent),
    last: (limit = LIMIT) => entries.last("event", limit).map(toEvent),
  };
}

function toEvent(entry: HistoryLogRow): EventRecord {
  const data = JSON.parse(entry.data) as Pick<EventRecord, "severity" | "message">;
  return { seq: entry.seq, atMs: entry.at_ms, kind: entry.kind, severity: data.severity, message: data.message };
}
