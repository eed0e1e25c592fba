import type { DiskIdentity } from "../lib/core/disk.ts";
import type { StepBase } from "../lib/core/step.ts";
import type { StepIntent } from "./model.ts";
import type { Database } from "./sqlite.ts";

/** Stores the intent records of destructive steps. Each write is durable when the call returns. */
export interface StepJournalRepository {
  intents(): readonly StepIntent[];
  /** Records an intent before its step runs, replacing any earlier one with the same step ID. */
  open(intent: StepIntent): void;
  close(stepId: string, atMs: number): void;
  /** Deletes a step's intent, so that whatever the step created no longer counts as Corium's. */
  forget(stepId: string): void;
}

interface Row {
  readonly step_id: string;
  readonly step: string;
  readonly disks: string;
  readonly opened_at_ms: number;
  readonly closed_at_ms: number | null;
}

export function createStepJournalRepository(database: Database): StepJournalRepository {
  const all = database.prepare<[], Row>("SELECT * FROM journal ORDER BY opened_at_ms, step_id");
  const open = database.prepare(
    `INSERT INTO journal (step_id, kind, step, disks, opened_at_ms, closed_at_ms) VALUES (?, ?, ?, ?, ?, ?)
     ON CONFLICT (step_id) DO UPDATE SET kind = excluded.kind, step = excluded.step, disks = excluded.disks,
       opened_at_ms = excluded.opened_at_ms, closed_at_ms = excluded.closed_at_ms`,
  );
  const close = database.prepare("UPDATE journal SET closed_at_ms = ? WHERE step_id = ? AND closed_at_ms IS NULL");
  const forget = database.prepare("DELETE FROM journal WHERE step_id = ?");
  return {
    intents: () => all.all().map(toIntent),
    open: ({ stepId, step, disks, openedAtMs, closedAtMs }) =>
      void open.run(stepId, step.kind, JSON.stringify(step), JSON.stringify(disks), openedAtMs, closedAtMs ?? null),
    close: (stepId, atMs) => void close.run(atMs, stepId),
    forget: (stepId) => void forget.run(stepId),
  };
}

function toIntent(row: Row): StepIntent {
  return {
    stepId: row.step_id,
    step: JSON.parse(row.step) as StepBase,
    disks: JSON.parse(row.disks) as readonly DiskIdentity[],
    openedAtMs: row.opened_at_ms,
    ...(row.closed_at_ms === null ? {} : { closedAtMs: row.closed_at_ms }),
  };
}
