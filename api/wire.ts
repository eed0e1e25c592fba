/**
 * Gathers the REST API's request and response types, which the server and cctl share, and defines those of errors and of
 * single actions on a node. Times are ISO 8601 in UTC.
 */
import type { ErasedVolume } from "./volume-backup.ts";
import type { ErrorCode } from "../lib/core/error-code.ts";
import type { Disk } from "../lib/core/disk.ts";
import type { Finding } from "../lib/core/finding.ts";
import type { ConfigReason, Refusal } from "./config.ts";

export type * from "./activity.ts";
export type * from "./arrays.ts";
export type * from "./certificates.ts";
export type * from "./cluster.ts";
export type * from "./config.ts";
export type * from "./encryption.ts";
export type * from "./first-boot.ts";
export type * from "./labels.ts";
export type * from "./node.ts";

export const API_PORT = 7443;

/** The reason for a refusal. A route passes on the code of the error that stopped it, so every error code is one. */
export type Reason = ErrorCode;

export interface ErrorBody {
  /** A human-readable message that describes the error and what to do about it. */
  readonly error: string;
  /**
   * A machine-readable code, such as `claim-first` or `busy`. In the OpenAPI document, `examples` lists this release's
   * codes. Expect others too: errno names such as `ENOSPC`, and the codes of later releases.
   *
   * @asType string
   */
  readonly reason?: Reason;
  readonly problems?: readonly Finding[];
  /** With `reason: immutable`, lists all the changes that were refused. */
  readonly refused?: Refusal;
  /** With `reason: differs`, lists where the node differs from what the document would generate. */
  readonly differences?: readonly ConfigReason[];
  /** With `reason: busy`, the ID of the operation that is running. */
  readonly operation?: string;
}

export interface DiskAnswer extends Disk {
  readonly usable: boolean;
  /** Explains why the disk is or is not usable. */
  readonly reason: string;
}

export interface ReplaceBody {
  readonly array: string;
  readonly old: string;
  readonly new: string;
  readonly wipe?: boolean;
}

export interface ReplaceAnswer {
  readonly status: "planned" | "replacing";
  readonly steps: readonly { readonly id: string; readonly title: string }[];
  readonly warnings: readonly Finding[];
  readonly operation?: string;
}

export interface ResetBody {
  /** The node's hostname, typed by the user as confirmation. Not required with dryRun. */
  readonly confirm?: string;
  readonly wipeDisks?: boolean;
  /** Also erases the volumes on the system disk. */
  readonly wipeVolumes?: boolean;
  readonly destroyCluster?: boolean;
  readonly clone?: boolean;
  /** Keeps the claim, the API key pair and the revocations where possible. */
  readonly keepClaim?: boolean;
}

export interface ResetAnswer {
  readonly status: "planned" | "resetting";
  readonly hostname: string;
  /**
   * True if the node comes back claimed by the same operator CA and with the same fingerprint. Otherwise it comes back
   * unclaimed, even if `keepClaim` was requested.
   */
  readonly keepsClaim: boolean;
  /** The volumes and named directories among `erased`. Absent on 0.2.2. */
  readonly erasedVolumes?: readonly ErasedVolume[];
  /** Human-readable descriptions of what the reset erases. `kept`, `left` and `skipped` have the same form. */
  readonly erased: readonly string[];
  readonly kept: readonly string[];
  /** Describes what this reset leaves behind, on the node or in the cluster. */
  readonly left: readonly string[];
  /** Describes the steps that are skipped, and why. */
  readonly skipped: readonly string[];
  readonly steps: readonly { readonly id: string; readonly title: string }[];
  readonly operation?: string;
}

export type RetryAnswer = { readonly retried: string };

/** The response to a reboot request. `operation` succeeds at the next boot, and is absent if a bootstrap is waiting. */
export type RebootAnswer = { readonly rebooting: true; readonly operation?: string };
export type ShutdownAnswer = { readonly shuttingDown: true; readonly operation?: string };

export interface ServiceAnswer {
  readonly unit: string;
  readonly activeState: string;
  readonly subState: string;
  readonly restarts: number;
  readonly isRestartable: boolean;
}

export interface TimeBody {
  readonly time: string;
}

/**
 * The node's clock. `synchronized` is true if an NTP server keeps it in sync. `latest` is a previously confirmed time,
 * present if it is later than `now`.
 */
export type TimeAnswer = { readonly now: string; readonly synchronized: boolean; readonly latest?: string };

/** How long the firewall accepts connections to the API from all addresses. Loading the rules again ends it sooner. */
export type OpenApiPortAnswer = { readonly openForSeconds: number };
export type DisksAnswer = { readonly disks: readonly DiskAnswer[] };
export type ServicesAnswer = { readonly services: readonly ServiceAnswer[] };

export interface LoginBody {
  readonly host: string;
}

/**
 * The result of testing the node's pull credentials against a container registry. `unknown` means that the test was
 * inconclusive.
 */
export type LoginAnswer =
  { readonly verdict: "accepted" } | { readonly verdict: "refused" | "unknown"; readonly why: string };

/**
 * The maximum size of one upload request. Each request is its own TLS connection, and a failed one is resent in full.
 */
export const MAX_UPLOAD_REQUEST_BYTES = 4 * 1024 * 1024;
