/** Defines the node's persistent records, as the rest of the program sees the database rows. */
import type { RecordedNodeIps } from "../lib/core/addresses.ts";
import type { DiskIdentity } from "../lib/core/disk.ts";
import type { OperatorRole } from "../lib/core/operator-role.ts";
import type { StepBase } from "../lib/core/step.ts";

/**
 * Identifies who made a request. `local` is root on the node's Unix socket, and `document` is the node's own document
 * at boot.
 */
export type Requester =
  | { readonly kind: "local" | "console" | "document" }
  | {
      readonly kind: "operator";
      readonly name: string;
      readonly role: OperatorRole;
      /** The client certificate's fingerprint: `SHA256:` plus unpadded base64. */
      readonly fingerprint: string;
      readonly address: string;
    };

export type OperationKind =
  | "install"
  | "renew"
  | "bootstrap"
  | "apply"
  | "reboot"
  | "shutdown"
  | "enroll"
  | "baseline-adopt"
  | "render"
  | "disk-replace"
  | "disk-add"
  | "reset"
  | "drain"
  | "addon-remove"
  | "handover"
  | "restore"
  | "backup"
  | "stage"
  | "upgrade";

export type OperationPhase =
  "pending" | "running" | "awaiting-confirmation" | "succeeded" | "failed" | "rolled-back" | "cancelled";

export interface OperationStep {
  readonly id: string;
  readonly title: string;
  readonly state: "pending" | "running" | "done" | "skipped" | "failed";
  readonly startedAtMs?: number;
  readonly endedAtMs?: number;
}

export interface Operation {
  readonly id: string;
  readonly kind: OperationKind;
  readonly phase: OperationPhase;
  readonly steps: readonly OperationStep[];
  /** What the operation is currently doing or waiting for. Absent once it has finished. */
  readonly message?: string;
  readonly failureReason?: string;
  readonly requester: Requester;
  readonly inputHash?: string;
  /** The Corium version that ran the operation. */
  readonly version: string;
  readonly createdAtMs: number;
  readonly endedAtMs?: number;
}

export const isOperationFinished = (phase: OperationPhase): boolean =>
  phase === "succeeded" || phase === "failed" || phase === "rolled-back" || phase === "cancelled";

/** Formats the message for a client that tries to start an operation while this one is in progress. */
export function formatOperationBusyMessage({ id, kind, phase }: Pick<Operation, "id" | "kind" | "phase">): string {
  const isWaiting = phase === "awaiting-confirmation";
  const what = isWaiting
    ? "is awaiting confirmation; confirm or cancel it first"
    : "is still running; wait for it to finish";
  return `operation ${id} (${kind}) ${what}`;
}

export interface EventRecord {
  readonly seq: number;
  readonly atMs: number;
  readonly kind: string;
  readonly severity: "info" | "warning" | "error";
  readonly message: string;
}

export type NewEvent = Pick<EventRecord, "kind" | "severity" | "message">;

export interface AuditRecord {
  readonly seq: number;
  readonly atMs: number;
  readonly requester: Requester;
  /** The request's method and path, such as `POST /v1/config`. The body is never recorded. */
  readonly route: string;
  readonly status: number;
  readonly outcome: string;
  /**
   * Present if the caller exceeded the limit on recorded refusals. The record then stands for this many refused
   * requests, and describes the last of them.
   */
  readonly count?: number;
}

/**
 * The journal record of a destructive step, written before it runs. The step may be repeated only on exactly these
 * disks and with the same UUIDs.
 */
export interface StepIntent {
  readonly stepId: string;
  readonly step: StepBase;
  readonly disks: readonly DiskIdentity[];
  readonly openedAtMs: number;
  /** When the step finished. If absent, it may have been interrupted by a power loss. */
  readonly closedAtMs?: number;
}

export interface StoredDocument {
  readonly id: number;
  readonly text: string;
  readonly sha256: string;
  readonly atMs: number;
  readonly requester: Requester;
  /** Where the document came from, such as `config.yaml`, `corium.config=…`, `enroll` or `apply`. */
  readonly origin: string;
}

/** Maps the path of each generated file to its SHA-256 in hex. */
export type RenderedFileDigests = Readonly<Record<string, string>>;

/**
 * The record of what the node currently runs: the applied document, the facts it was rendered with, and digests of the
 * generated files.
 */
export interface AppliedConfigBaseline {
  readonly document: StoredDocument;
  readonly hostname: string;
  readonly machineId: string;
  readonly addresses: RecordedNodeIps;
  readonly k0sVersion: string;
  readonly inputHash: string;
  readonly renderVersion: number;
  /**
   * Fingerprints of the secrets that the files were generated with, by field path. Secrets that only the first boot
   * needs are excluded.
   */
  readonly secretFingerprints: Readonly<Record<string, string>>;
  readonly rendered: RenderedFileDigests;
  readonly atMs: number;
}

/** The progress of the CNI handover to GitOps, in the form of a Kubernetes condition. */
export interface CniHandoverCondition {
  /**
   * `True` once GitOps manages the CNI or has shown that it can, so that the bootstrap stack is no longer needed on
   * this node.
   */
  readonly status: "True" | "False";
  readonly reason:
    | "Disabled"
    | "Manual"
    | "NoAnswer"
    | "WaitingForArgoCD"
    | "WillNeverSync"
    | "NotSynced"
    | "NotHealthy"
    | "Failed"
    | "Synced"
    | "HandedOver";
  readonly message: string;
  readonly atMs: number;
}

export interface CompletedCniHandover {
  /** The name of the `manifests[]` entry that k0s no longer applies. */
  readonly stack: string;
  /** The directory where the stack's files are kept. */
  readonly keptAt: string;
  readonly atMs: number;
}

export interface NodeClaim {
  /** The operator CA, as a single PEM certificate. */
  readonly operatorCA: string;
  readonly fingerprint: string;
  readonly atMs: number;
  /** How the node was claimed: by enrollment, by its document, or in insecure mode without a claim code. */
  readonly by: "enroll" | "document" | "insecure";
}
