/**
 * Defines the records that a node stores and that the API returns as they are. A change here affects both the stored data
 * and the API.
 */
import type { OperatorRole } from "../lib/core/operator-role.ts";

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
  | "defrag"
  | "addon-remove"
  | "certificate-renew"
  | "volume-restore"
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

export interface EventRecord {
  readonly seq: number;
  readonly atMs: number;
  readonly kind: string;
  readonly severity: "info" | "warning" | "error";
  readonly message: string;
}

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
