/**
 * API types for disk health (`NodeAnswer.storage.care`): the latest RAID scrub, trim and SMART results. Times are ISO
 * 8601 in UTC.
 */
import type { SmartReading, SmartSilence } from "../disks/smart/parse.ts";

/** Sectors have 512 bytes. */
export interface ScrubResult {
  readonly at: string;
  /** Copies or parity differ there. */
  readonly mismatchedSectors: number;
  /** Could not be read and were rewritten from other members, over the life of the members. */
  readonly correctedSectors: number;
  /** On the members' bad-block lists. */
  readonly unreadableSectors: number;
}

export interface ScrubAnswer {
  readonly array: string;
  /** The last one that reached the end. */
  readonly last?: ScrubResult;
  /** In the past while it runs or waits. */
  readonly dueAt: string;
  /** Why it could not be started. */
  readonly problem?: string;
}

export interface TrimAnswer {
  readonly mount: string;
  /** How the last attempt ended; `waiting` before the first. */
  readonly state: "waiting" | "trimmed" | "unsupported" | "failed";
  /** The last one that succeeded. */
  readonly last?: { readonly at: string; readonly trimmedBytes: number };
  readonly dueAt: string;
  readonly problem?: string;
}

export interface SmartAnswer {
  readonly device: string;
  readonly serial?: string;
  /** Kept while the disk sleeps or does not answer. */
  readonly last?: SmartReading & { readonly at: string };
  /** Why the last attempt gave no reading. */
  readonly silence?: SmartSilence;
}

export interface CareAnswer {
  readonly scrubs: readonly ScrubAnswer[];
  readonly trims: readonly TrimAnswer[];
  readonly disks: readonly SmartAnswer[];
}
