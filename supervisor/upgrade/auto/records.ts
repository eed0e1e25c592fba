/**
 * Stores the state of automatic upgrades in the state database. `corium auto-upgrade` writes it and the API reads it.
 */
import { INDEX_FILE, type KeptIndex, parseKeptIndex, urlIn } from "../../../lib/bundle/index-model.ts";
import type { Postponement } from "../../../api/automatic.ts";
import { parseJson } from "../../../lib/core/json.ts";
import type { State } from "../../../state/open.ts";

type Meta = Pick<State, "meta">;

export interface AutomaticRecord {
  /** Why the last attempt was postponed, with the release's digest if one had been chosen. */
  readonly postponed?: (Postponement & { readonly code: string; readonly digest?: string }) | undefined;
  /** The digests of releases that the timer staged itself and may therefore replace. */
  readonly staged?: readonly string[];
  /** The messages that were already emitted as events. */
  readonly told?: readonly string[];
}

export const readRecord = ({ meta }: Meta): AutomaticRecord => parseJson(meta.get("automatic") ?? "") ?? {};

export function changeRecord(state: Meta, change: AutomaticRecord): void {
  state.meta.set("automatic", JSON.stringify({ ...readRecord(state), ...change }));
}

/** Returns the cached index only if it came from this source, because each source has its own sequence of indexes. */
export function keptIndex({ meta }: Meta, source: string): KeptIndex | undefined {
  const cached = parseKeptIndex(meta.get("index"));
  return cached?.source === urlIn(source, INDEX_FILE) ? cached : undefined;
}

export const keepIndex = ({ meta }: Meta, index: KeptIndex): void => meta.set("index", JSON.stringify(index));
