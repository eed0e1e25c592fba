/**
 * Stores scrub, trim and SMART results in the state database. `corium disk-care` writes them and the API reads them.
 */
import type { ScrubAnswer, SmartAnswer, TrimAnswer } from "../../api/disk-health.ts";
import type { DiskIdentity } from "../../lib/core/disk.ts";
import { parseJson } from "../../lib/core/json.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { ScrubProgress } from "../../raid/scrub/progress.ts";
import type { EventRecord } from "../../api/records.ts";
import type { NodeStateStore } from "../../state/open.ts";

export interface DiskHealthContext {
  readonly host: Host;
  readonly state: NodeStateStore;
  readonly machineId: string;
  readonly bootId: string;
  readonly signal: AbortSignal;
}

export interface ScrubRecord extends ScrubAnswer {
  /** The UUIDs of the array's md devices, in the order in which they are scrubbed. */
  readonly uuids: readonly string[];
  readonly run?: ScrubProgress;
}

export interface SmartRecord extends SmartAnswer {
  readonly identity: DiskIdentity;
  /** The SMART warnings that were already reported as events. */
  readonly told: readonly string[];
}

interface Records {
  readonly scrubs: ScrubRecord;
  readonly trims: TrimAnswer;
  readonly smart: SmartRecord;
}

export type DiskHealthEvent = Pick<EventRecord, "kind" | "severity" | "message">;

export function readDiskHealthRecords<K extends keyof Records>(
  { meta }: Pick<NodeStateStore, "meta">,
  key: K,
): readonly Records[K][] {
  const found = parseJson(meta.get(key) ?? "");
  return Array.isArray(found) ? (found as Records[K][]) : [];
}

/** Writes the records and their events in one transaction, so a power loss can neither lose nor duplicate an event. */
export function writeDiskHealthRecords<K extends keyof Records>(
  { host, state }: DiskHealthContext,
  key: K,
  records: readonly Records[K][],
  events: readonly DiskHealthEvent[] = [],
): void {
  const text = JSON.stringify(records);
  if (text === (state.meta.get(key) ?? "[]") && events.length === 0) return;
  state.transaction(() => {
    state.meta.set(key, text);
    for (const event of events) state.events.add({ atMs: host.clock.nowMs(), ...event });
  });
}
