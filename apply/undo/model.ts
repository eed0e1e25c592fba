/**
 * Types for undo records, which keep the files that an apply replaces until the node is known to work with the new
 * ones.
 */
import type { ChartState } from "../../k0s/charts/parse.ts";
import type { KubernetesObjectId } from "../../k0s/objects/batch.ts";
import type { K0sUnitName } from "../../k0s/paths.ts";
import type { AppliedConfigBaseline, NodeClaim } from "../../state/model.ts";
import type { Requester } from "../../api/records.ts";
import type { RenderedFile } from "../../lib/core/rendered.ts";
import type { PrunedStack } from "../prune/plan.ts";

export interface UndoFileEntry {
  readonly path: string;
  /** The previous file's mode and owner and the path of its saved copy, or null if the file did not exist. */
  readonly before: (Pick<RenderedFile, "mode" | "owner"> & { readonly copy: string }) | null;
  /** The SHA-256 of the new content. Absent if the apply removed the file. */
  readonly after?: string;
}

/** A change whose files are in place, with the data needed to record it and to wait for Helm. */
export interface UncommittedApply extends Pick<AppliedConfigBaseline, "rendered" | "inputHash" | "secretFingerprints"> {
  /** The document's text as submitted. */
  readonly text: string;
  /** For an address change, the new addresses to record and whether etcd's peer URL must be updated. */
  readonly moved?: {
    readonly addresses: AppliedConfigBaseline["addresses"];
    readonly hasPeerAddress: boolean;
    readonly needsReboot?: boolean;
  };
  /** For a growth, the addresses to record and the cluster's new endpoint. */
  readonly grown?: Pick<AppliedConfigBaseline, "addresses" | "vrrpInterface"> & { readonly endpoint: string };
  readonly charts: { readonly names: readonly string[]; readonly before: readonly (readonly [string, ChartState])[] };
}

/** A new operator CA. One of its operators must confirm the change, after which the node trusts this CA. */
export type PendingOperatorCa = Pick<NodeClaim, "operatorCA" | "fingerprint">;

/**
 * An applied change that rolls back unless it is confirmed. It holds enough data for a restarted daemon to resume the
 * wait.
 */
export interface UnconfirmedChange extends UncommittedApply {
  readonly requester: Requester;
  readonly bootId: string;
  /** The confirmation deadline, on the monotonic clock of the boot `bootId`. */
  readonly untilMs: number;
  readonly newCa?: PendingOperatorCa;
  /** If set, the first connection with a certificate from the new CA confirms the change. */
  readonly isByConnection?: true;
}

export interface UndoRecord {
  readonly operation: string;
  /** The wall-clock time of the snapshot. Records are sorted by `order` instead, because the clock may go back. */
  readonly atMs: number;
  /** A sequence number that increases with each record. Absent in records from older releases. */
  readonly order?: number;
  /**
   * The state is `open` until the operation ends. A record found open at startup is rolled back, or finished if its
   * baseline was recorded.
   */
  readonly state: "open" | "applied" | "undone";
  readonly files: readonly UndoFileEntry[];
  /** The directories that the apply created. */
  readonly newFolders: readonly string[];
  /**
   * The new directories that are manifest stacks, with the objects that k0s creates from them. Absent in records from
   * older releases.
   */
  readonly newStacks?: readonly { readonly folder: string; readonly objects: readonly KubernetesObjectId[] }[];
  /** What k0s deletes from the stacks that lose objects. */
  readonly prunes?: readonly PrunedStack[];
  readonly restarts: readonly K0sUnitName[];
  /**
   * Set if k0s was waiting for a missing address. It will wait again with the old files, so a rollback does not wait
   * for it to start.
   */
  readonly wasHeld?: true;
  /** Set if the apply changes the node's address. k0s is then stopped while the files are written. */
  readonly isMove?: true;
  /** The hash of the document that was being applied. */
  readonly documentSha256: string;
  /**
   * The hash of the previous document, which /etc/corium/config.yaml holds until the apply finishes. Absent if the
   * operation does not write that file.
   */
  readonly sourceSha256?: string;
  /**
   * The ID of the previous document. A secret rotation keeps the document's text, so only the ID shows whether the
   * apply was recorded.
   */
  readonly baselineId?: number;
  /** Present while the change awaits confirmation. It holds secrets, as the saved copies do. */
  readonly awaited?: UnconfirmedChange;
}

export const undoDirectory = (stateDir: string): string => `${stateDir}/undo`;

export const undoRecordPath = (stateDir: string, operation: string): string =>
  `${undoDirectory(stateDir)}/${operation}/record.json`;

/**
 * Parses an undo record, or returns undefined if it is damaged. Only Corium writes records, and it does so atomically,
 * so an unreadable one has been tampered with.
 */
export function parseUndoRecord(text: string): UndoRecord | undefined {
  try {
    const value = JSON.parse(text) as Partial<UndoRecord>;
    return typeof value.operation === "string" && Array.isArray(value.files) ? (value as UndoRecord) : undefined;
  } catch {
    return undefined;
  }
}
