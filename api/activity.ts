/** API types for a node's logs, events, audit records and operations. Import them through wire.ts. */
import type { AuditRecord, EventRecord, Operation } from "./records.ts";

export interface LogLine {
  readonly at: string;
  /**
   * The systemd unit that logged the line. For the kernel it is `kernel`, and for a process outside any unit it is the
   * program name.
   */
  readonly unit: string;
  readonly message: string;
  /**
   * The level stated in the message text, or else the journal priority. Absent on nodes that run the first Corium
   * release.
   */
  readonly level?: "debug" | "info" | "warning" | "error";
  /** Pass this cursor as `after` to get the lines that follow. Absent on nodes that run the first Corium release. */
  readonly cursor?: string;
}

/**
 * A control line that appears only in streams requested with `heartbeat=true`; such a stream always begins with one.
 * `end` means that everything requested has been sent. A stream that stops without `end` was interrupted.
 */
export interface StreamMark {
  readonly mark: "heartbeat" | "end";
  /** The position up to which the node has read, even if it found nothing to send. */
  readonly after?: string;
}

/** An operation, with its confirmation deadline if it has one. */
export interface OperationAnswer extends Operation {
  /**
   * Present while a change awaits confirmation. Gives the time left until rollback, and whether the confirmation must
   * come from a client of the new CA.
   */
  readonly confirmation?: { readonly leftMs: number; readonly needsNewCa: boolean };
}

/** A page of operations. If `next` is present, pass it as `after` to get older ones. */
export type OperationsAnswer = { readonly operations: readonly Operation[]; readonly next?: string };
export type EventsLine = EventRecord;
export type AuditLine = AuditRecord;

/** The `unit` of the kernel's log lines. */
export const KERNEL_LOG_SOURCE = "kernel";
