/** What automatic upgrades keep in the state database. `corium auto-upgrade` writes it, the API reads it. */
import { INDEX_FILE, type KeptIndex, parseKeptIndex, urlIn } from "../../../lib/bundle/index-model.ts";
import type { Postponement } from "../../../api/automatic.ts";
import { parseJson } from "../../../lib/core/json.ts";
import type { State } from "../../../state/open.ts";

type Meta = Pick<State, "meta">;

export interface AutomaticRecord {
  /** How the last attempt ended, and which release it was about, if it got as far as choosing one. */
  readonly postponed?: (Postponement & { readonly code: string; readonly digest?: string }) | undefined;
  /** The digests of what the timer has staged itself, and may therefore replace. */
  readonly staged?: readonly string[];
  /** What has been an event already. */
  readonly told?: readonly string[];
}

export const readRecord = ({ meta }: Meta): AutomaticRecord => parseJson(meta.get("automatic") ?? "") ?? {};

export function changeRecord(state: Meta, change: AutomaticRecord): void {
  state.meta.set("automatic", JSON.stringify({ ...readRecord(state), ...change }));
}

/** What another source said counts for nothing: its indexes are of another series. */
export function keptIndex({ meta }: Meta, source: string): KeptIndex | undefined {
  const kept = parseKeptIndex(meta.get("index"));
  return kept?.source === urlIn(source, INDEX_FILE) ? kept : undefined;
}

export const keepIndex = ({ meta }: Meta, index: KeptIndex): void => meta.set("index", JSON.stringify(index));
