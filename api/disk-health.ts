/**
 * API types for disk health (`NodeAnswer.storage.care`): the latest RAID scrub, trim and SMART results. Times are ISO
 * 8601 in UTC.
 */
import type { SmartReading, SmartSilence } from "../disks/smart/parse.ts";

/** The result of a completed RAID scrub. A sector is 512 bytes. */
export interface ScrubResult {
  readonly at: string;
  /** The number of sectors whose mirror copies or parity did not match. */
  readonly mismatchedSectors: number;
  /** The number of unreadable sectors that were rewritten from other members, counted over the members' lifetime. */
  readonly correctedSectors: number;
  /** The number of sectors on the members' bad-block lists. */
  readonly unreadableSectors: number;
}

export interface ScrubAnswer {
  readonly array: string;
  /** The most recent scrub that ran to completion. */
  readonly last?: ScrubResult;
  /** When the next scrub is due. This time is in the past while a scrub is running or waiting to start. */
  readonly dueAt: string;
  /** The reason why the scrub could not be started. */
  readonly problem?: string;
}

export interface TrimAnswer {
  readonly mount: string;
  /** The outcome of the last trim attempt, or `waiting` if there has been none yet. */
  readonly state: "waiting" | "trimmed" | "unsupported" | "failed";
  /** The most recent successful trim. */
  readonly last?: { readonly at: string; readonly trimmedBytes: number };
  readonly dueAt: string;
  readonly problem?: string;
}

export interface SmartAnswer {
  readonly device: string;
  readonly serial?: string;
  /** The most recent SMART reading. It is retained while the disk is in standby or does not respond. */
  readonly last?: SmartReading & { readonly at: string };
  /** The reason why the last SMART query returned no data. */
  readonly silence?: SmartSilence;
}

export interface CareAnswer {
  readonly scrubs: readonly ScrubAnswer[];
  readonly trims: readonly TrimAnswer[];
  readonly disks: readonly SmartAnswer[];
}
