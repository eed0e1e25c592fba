/**
 * Stores the state of automatic upgrades in the state database. `corium auto-upgrade` writes it and the API reads it.
 */
import {
  RELEASE_INDEX_FILE,
  type CachedReleaseIndex,
  parseCachedReleaseIndex,
  buildReleaseFileUrl,
} from "../../../lib/bundle/index-model.ts";
import type { UpgradePostponement } from "../../../api/auto-upgrade.ts";
import { parseJson } from "../../../lib/core/json.ts";
import type { NodeStateStore } from "../../../state/open.ts";

type Meta = Pick<NodeStateStore, "meta">;

export interface AutoUpgradeRecord {
  /** Why the last attempt was postponed, with the release's digest if one had been chosen. */
  readonly postponed?: (UpgradePostponement & { readonly code: string; readonly digest?: string }) | undefined;
  /** The digests of releases that the timer staged itself and may therefore replace. */
  readonly staged?: readonly string[];
  /** The messages that were already emitted as events. */
  readonly told?: readonly string[];
}

export const readAutoUpgradeRecord = ({ meta }: Meta): AutoUpgradeRecord =>
  parseJson(meta.get("automatic") ?? "") ?? {};

export function updateAutoUpgradeRecord(state: Meta, change: AutoUpgradeRecord): void {
  state.meta.set("automatic", JSON.stringify({ ...readAutoUpgradeRecord(state), ...change }));
}

/** Returns the cached index only if it came from this source, because each source has its own sequence of indexes. */
export function readCachedReleaseIndex({ meta }: Meta, source: string): CachedReleaseIndex | undefined {
  const cached = parseCachedReleaseIndex(meta.get("index"));
  return cached?.source === buildReleaseFileUrl(source, RELEASE_INDEX_FILE) ? cached : undefined;
}

export const cacheReleaseIndex = ({ meta }: Meta, index: CachedReleaseIndex): void =>
  meta.set("index", JSON.stringify(index));
