/** What the care of disks keeps in the state database. `corium disk-care` writes it, the API reads it. */
import type { ScrubAnswer, SmartAnswer, TrimAnswer } from "../../api/care.ts";
import type { DiskIdentity } from "../../lib/core/disk.ts";
import { parseJson } from "../../lib/core/json.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { ScrubRun } from "../../raid/scrub/progress.ts";
import type { EventRecord } from "../../state/model.ts";
import type { State } from "../../state/open.ts";

export interface Care {
  readonly host: Host;
  readonly state: State;
  readonly machineId: string;
  readonly bootId: string;
  readonly signal: AbortSignal;
}

export interface ScrubRecord extends ScrubAnswer {
  /** Its md devices, in the order in which they are checked. */
  readonly uuids: readonly string[];
  readonly run?: ScrubRun;
}

export interface SmartRecord extends SmartAnswer {
  readonly identity: DiskIdentity;
  /** What has been an event already. */
  readonly told: readonly string[];
}

interface Records {
  readonly scrubs: ScrubRecord;
  readonly trims: TrimAnswer;
  readonly smart: SmartRecord;
}

export type CareEvent = Pick<EventRecord, "kind" | "severity" | "message">;

export function readRecords<K extends keyof Records>({ meta }: Pick<State, "meta">, key: K): readonly Records[K][] {
  const found = parseJson(meta.get(key) ?? "");
  return Array.isArray(found) ? (found as Records[K][]) : [];
}

/** One transaction: a power cut neither loses an event nor has it told twice. */
export function writeRecords<K extends keyof Records>(
  { host, state }: Care,
  key: K,
  records: readonly Records[K][],
  events: readonly CareEvent[] = [],
): void {
  const text = JSON.stringify(records);
  if (text === (state.meta.get(key) ?? "[]") && events.length === 0) return;
  state.transaction(() => {
    state.meta.set(key, text);
    for (const event of events) state.events.add({ atMs: host.clock.nowMs(), ...event });
  });
}
