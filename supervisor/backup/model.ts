/** What making a backup works with. */
import type { AppError } from "../../lib/core/app-error.ts";
import type { ByteStream, Payload } from "../../lib/core/byte-stream.ts";
import type { Paths } from "../../lib/core/paths.ts";
import type { Host, OpenBucket } from "../../lib/core/ports.ts";
import type { Result } from "../../lib/core/result.ts";
import type { State } from "../../state/open.ts";

export interface BackupPorts {
  readonly host: Host;
  readonly state: State;
  readonly paths: Pick<Paths, "stateDir" | "keptEtc" | "apiDir">;
  readonly version: string;
  readonly openBucket: OpenBucket;
}

export interface BackupOrder {
  /**
   * True: to the places of the document, and the status goes by it. Otherwise to `ASKED_FOLDER`, so that backups which somebody
   * asks for push out none of the schedule's.
   */
  readonly isScheduled: boolean;
  /** Beside those of the document. */
  readonly recipients?: readonly string[];
}

/** On the data partition. */
export const ASKED_FOLDER = "/var/corium/asked-backups";
export const ASKED_KEEP = 3;

/** For places on the network. */
export const ASK_TIMEOUT_MS = 30_000;

/** Allows 20 minutes for each 256 MiB or part of it, which a link of 2 Mbit/s manages. */
export const transferTimeoutMs = (sizeBytes: number): number =>
  Math.max(1, Math.ceil(sizeBytes / 2 ** 28)) * 20 * 60_000;

/** Where backups are kept. */
export interface Place {
  /** As it is shown. */
  readonly name: string;
  /** The other node whose backups these are. */
  readonly sender?: string;
  /** What may be a backup. */
  list(): Promise<Result<readonly { readonly name: string; readonly sizeBytes: number }[], AppError>>;
  /** Whole or not at all. */
  put(name: string, backup: Payload): Promise<Result<void, AppError>>;
  /** `sizeBytes` is the expected size, from which the time limit follows. */
  get(name: string, sizeBytes: number): ByteStream;
  remove(name: string): Promise<Result<void, AppError>>;
}

export const NO_RECIPIENTS = {
  message: "no backup is made, since there is no key to encrypt it to",
  hint: "put what `cctl backup key` prints into backup.recipients, in place of the examples' key if that is there",
} as const;
