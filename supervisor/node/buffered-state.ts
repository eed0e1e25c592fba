/**
 * Wraps the state database for a process that must keep running while the database cannot be written because it is
 * full, locked or temporarily failing.
 *
 * Operation progress, operation results and events do not affect any decision. An apply must still reach the new state
 * or roll back, and no operation may stay open because its end could not be written. These writes are therefore
 * buffered in memory in order and flushed as soon as possible, and reads of operations already include them. Writes
 * that do affect decisions (starting an operation, documents, baseline, claim, audit, transactions) still fail
 * immediately.
 */
import type { Clock } from "../../lib/core/ports.ts";
import { isOperationFinished, type Operation } from "../../api/records.ts";
import type { OperationRepository } from "../../state/operations.ts";
import { isSqliteError } from "../../state/sqlite.ts";
import type { NodeStateStore } from "../../state/open.ts";

const RETRY_MS = 2_000;
/**
 * Once this many writes are buffered, further display-only writes are dropped, because a disk may stay full for weeks.
 */
const MAX_BUFFERED_WRITES = 1_000;

interface PendingWrite {
  readonly work: () => void;
  /** The write's effect on an operation, so that reads can include it before it is flushed. */
  readonly tells?: { readonly id: string; readonly change: (operation: Operation) => Operation };
}

interface BufferPorts {
  readonly clock: Pick<Clock, "sleep">;
  readonly emit: (line: string) => void;
}

export function createWriteBufferedState(state: NodeStateStore, { clock, emit }: BufferPorts): NodeStateStore {
  const pending: PendingWrite[] = [];
  const closing = new AbortController();
  let isInTransaction = false;
  let deferredCount = 0;

  /** Writes the buffered entries in order. Returns true if none are left. */
  function flush(): boolean {
    for (let next = pending[0]; next !== undefined; next = pending[0]) {
      try {
        next.work();
      } catch (thrown) {
        if (isSqliteError(thrown)) return false;
        emit(`dropped a buffered write to the state database: ${String(thrown)}`);
      }
      pending.shift();
    }
    return true;
  }

  async function retry(): Promise<void> {
    while (!closing.signal.aborted) {
      await clock.sleep(RETRY_MS, closing.signal);
      if (closing.signal.aborted || !flush()) continue;
      emit("the state database is writable again");
      return;
    }
  }

  function write(work: () => void, importance: "needed" | "shown", tells?: PendingWrite["tells"]): void {
    // Never buffer a write inside a transaction, or it could be written after the transaction was rolled back.
    if (isInTransaction) return work();
    if (pending.length === 0) {
      try {
        return work();
      } catch (thrown) {
        if (!isSqliteError(thrown)) throw thrown;
        emit(
          `cannot write to the state database (${thrown.code}): events and progress are buffered until it is writable`,
        );
        void retry();
      }
    }
    if (importance === "shown" && pending.length >= MAX_BUFFERED_WRITES) return;
    deferredCount += 1;
    pending.push({ work, ...(tells === undefined ? {} : { tells }) });
  }

  /** Returns the operation as it will be once all buffered writes are flushed. */
  const withPendingChanges = (operation: Operation): Operation =>
    pending.reduce((current, { tells }) => (tells?.id === operation.id ? tells.change(current) : current), operation);

  const { operations, events } = state;
  const bufferedOperations: OperationRepository = {
    ...operations,
    begin(input) {
      // Flush first, because the previous operation may have ended with only its end still buffered.
      flush();
      return operations.begin(input);
    },
    plan: (...args) => write(() => operations.plan(...args), "needed"),
    step: (...args) => write(() => operations.step(...args), "shown"),
    message: (id, message, atMs) =>
      write(() => operations.message(id, message, atMs), "shown", {
        id,
        change: ({ message: _before, ...quiet }) => (message === undefined ? quiet : { ...quiet, message }),
      }),
    phase: (id, phase, atMs) =>
      write(() => operations.phase(id, phase, atMs), "needed", { id, change: (before) => ({ ...before, phase }) }),
    adopt: (...args) => write(() => operations.adopt(...args), "needed"),
    end(id, outcome, atMs) {
      let ended: Operation | undefined;
      write(() => void (ended = operations.end(id, outcome, atMs)), "needed", {
        id,
        change: ({ message: _over, ...operation }) => ({ ...operation, ...outcome, endedAtMs: atMs }),
      });
      if (ended !== undefined) return ended;
      const before = operations.get(id);
      if (before === undefined) throw new Error(`operation ${id} not found`);
      return withPendingChanges(before);
    },
    get(id) {
      const operation = operations.get(id);
      return operation === undefined ? undefined : withPendingChanges(operation);
    },
    list: (...args) => operations.list(...args).map(withPendingChanges),
    running() {
      const operation = operations.running();
      const now = operation === undefined ? undefined : withPendingChanges(operation);
      return now === undefined || isOperationFinished(now.phase) ? undefined : now;
    },
    revision: (id) => operations.revision(id) + pending.filter(({ tells }) => tells?.id === id).length,
  };
  return {
    ...state,
    operations: bufferedOperations,
    revision: () => state.revision() + deferredCount,
    events: {
      ...events,
      add(event) {
        let seq: number | undefined;
        write(() => void (seq = events.add(event).seq), "shown");
        return { ...event, seq: seq ?? 0 };
      },
    },
    transaction<T>(work: () => T): T {
      isInTransaction = true;
      try {
        return state.transaction(work);
      } finally {
        isInTransaction = false;
      }
    },
    close() {
      closing.abort();
      flush();
      state.close();
    },
  };
}
