/**
 * Serves reads from the database's copy in memory while the database cannot be read (ADR 0419). After an I/O error, ext4
 * in Linux 6.12 refuses reads as well as writes. The daemon must still know its operators, to show its status and to reboot.
 */
import type { DatabaseCopy } from "./copy-format.ts";
import { isDamageError, isSqliteError } from "./sqlite.ts";

/** The copy has no events and no audit log, and an empty list would pass for the truth. */
const COPIED = [
  "operations",
  "journal",
  "documents",
  "baseline",
  "claim",
  "owned",
  "replacements",
  "handover",
  "meta",
] as const;

type Store = Readonly<Record<(typeof COPIED)[number], object>> & { revision(): number; close(): void };
type Methods = Readonly<Record<string, (...args: readonly unknown[]) => unknown>>;

interface FallbackPorts<S> {
  /** Returns undefined unless the copy is current. */
  readonly recall: () => DatabaseCopy | undefined;
  readonly isInTransaction: () => boolean;
  readonly onDamage: () => void;
  /** Opens a state that refuses every write. */
  readonly open: (copy: DatabaseCopy) => S;
}

export function withReadFallback<S extends Store>(
  state: S,
  { recall, isInTransaction, onDamage, open }: FallbackPorts<S>,
): S {
  let opened: { readonly copy: DatabaseCopy; readonly state: S } | undefined;

  function findFallback(): S | undefined {
    const copy = isInTransaction() ? undefined : recall();
    if (copy === undefined) return undefined;
    if (opened?.copy === copy) return opened.state;
    opened?.state.close();
    opened = { copy, state: open(copy) };
    return opened.state;
  }

  function callWithFallback(call: (from: S) => unknown): unknown {
    try {
      return call(state);
    } catch (thrown) {
      if (!isDamageError(thrown)) throw thrown;
      onDamage();
      const fallback = findFallback();
      if (fallback === undefined) throw thrown;
      try {
        return call(fallback);
      } catch (second) {
        throw isSqliteError(second) ? thrown : second;
      }
    }
  }

  const wrap = (name: (typeof COPIED)[number]): Methods =>
    Object.fromEntries(
      Object.keys(state[name]).map((method) => [
        method,
        (...args: readonly unknown[]) => callWithFallback((from) => (from[name] as Methods)[method]?.(...args)),
      ]),
    );
  return {
    ...state,
    ...Object.fromEntries(COPIED.map((name) => [name, wrap(name)])),
    revision() {
      // Every poll and request reads the revision, so another process's change reaches the memory while the disk works.
      if (!isInTransaction()) recall();
      return state.revision();
    },
  };
}
