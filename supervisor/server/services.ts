/** The services that routes use. The daemon supplies real ones, and tests supply fakes. */
import type { ApplyDecisionSender, ConfirmationDecision } from "../../apply/hold.ts";
import type { ApplyOutcome, ApplyRequest } from "../../apply/service/model.ts";
import type { AdoptDocumentOutcome, AdoptDocumentRequest } from "../../apply/adopt.ts";
import type { Document } from "../../config/document.ts";
import type { GrantStore } from "../../k0s/access/model.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { Finding } from "../../lib/core/finding.ts";
import type { NodePaths } from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { Result } from "../../lib/core/result.ts";
import type { Secret } from "../../lib/core/secret.ts";
import type { RecordedLuksVolume } from "../../luks/model.ts";
import type { NodeStateStore } from "../../state/open.ts";
import type { BackupDependencies } from "../backup/model.ts";
import type { SystemEncryptionService } from "../encryption/service.ts";
import type { InstallPreflight } from "../first-boot/installer.ts";
import type { FirstBootPlanner } from "../first-boot/preview.ts";
import type { RaidArrayService } from "../storage/array-service.ts";
import type { DiskMoveBetweenMachines } from "../node/lifecycle/machine-change-hold.ts";
import type { UnfinishedJoinWatcher } from "../cluster/unfinished-join-watch.ts";
import type { FenceWatcher } from "../restore/fence-watch.ts";
import type { ResetService } from "../operations/reset-service.ts";
import type { RestoreService } from "../restore/model.ts";
import type { ConfigStatusAnswer, DiskAnswer, HealthAnswer, NodeAnswer } from "../../api/wire.ts";
import type { BootloaderService } from "../upgrade/bootloader/service.ts";
import type { SpaceService } from "../space/service.ts";
import type { UpgradeService } from "../upgrade/model.ts";
import type { CaChallengeNonceIssuer } from "./ca-challenge.ts";
import type { ConnectionRegistry } from "./connections.ts";
import type { ClaimCodeVerifier } from "./enrollment.ts";
import type { RepositoryDependencies } from "../volume-backup/model.ts";

export interface ApiServices {
  readonly host: Host;
  readonly paths: NodePaths;
  readonly version: string;
  readonly state: NodeStateStore;
  /** Writes a line to the daemon's journal. */
  readonly emit: (line: string) => void;
  /** Set when the database is unusable. Routes that depend on it then respond with 503. */
  readonly stateProblem?: AppError;
  /**
   * Set when the system disk is in another machine and may be a clone. Changes that could reach the cluster are then
   * refused.
   */
  readonly diskMove?: DiskMoveBetweenMachines | undefined;
  /** Present while the node is unclaimed and can be claimed. */
  readonly enrollment?: ClaimCodeVerifier;
  readonly config: DocumentService;
  readonly bootstrap: BootstrapControl;
  readonly status: StatusService;
  readonly apply: ApplyService;
  /** Present only on the live system. */
  readonly install?: InstallPreflight;
  /** Present only on a node. Elsewhere the disks and the network belong to the host. */
  readonly planFirstBoot?: FirstBootPlanner;
  /** Present on a system that booted from its disk. */
  readonly upgrades?: UpgradeService | undefined;
  /** Present on a system that booted from a slot. */
  readonly bootloader?: Pick<BootloaderService, "update"> | undefined;
  /** The system booted from its disk. Otherwise /var is in memory or belongs to the host. */
  readonly isInstalled?: boolean;
  /** Absent while the node may be a clone, which must not change the cluster. */
  readonly kubeconfigs?: GrantStore;
  readonly caChallenge: CaChallengeNonceIssuer;
  readonly connections: Pick<ConnectionRegistry, "certified">;
  readonly volumes: LuksVolumeService;
  /** Present only on a node that was installed with `install.encrypt`. */
  readonly encryption?: SystemEncryptionService | undefined;
  /** Present only on an installed node. */
  readonly space?: SpaceService | undefined;
  /** Replaces a disk of an array. */
  readonly disks: RaidArrayService["disks"];
  /** Present only on a node. Elsewhere the disks belong to the host. */
  readonly diskAdditions?: RaidArrayService["additions"];
  readonly arrayStarts: RaidArrayService["starts"];
  /** Present only on a node. Elsewhere the units and directories belong to the host. */
  readonly backups?: BackupDependencies;
  /** Removes the etcd members that were left by interrupted joins of other controllers. */
  readonly unfinishedJoins: Pick<UnfinishedJoinWatcher, "free">;
  /** Present only on a node in service that has lost its baseline, the record of what it runs. */
  readonly adopt?: (request: AdoptDocumentRequest) => Promise<AdoptDocumentOutcome>;
  /** Absent on the live system, which stores nothing. */
  readonly reset?: ResetService;
  /** Absent on the live system. */
  readonly restore?: RestoreService;
  /** Reaches the copies of volumes. Present only on a node, including the live system. */
  readonly repositories?: Pick<RepositoryDependencies, "openBucket" | "workDirectory">;
  /** Present only on a node that has its database and runs on its original machine. */
  readonly standDown?: Pick<FenceWatcher, "answer" | "overrule">;
}

export interface ParsedDocumentText {
  readonly findings: readonly Finding[];
  readonly document?: Document;
}

/** The result of looking up the node's document in the places where bootstrap would look. */
export type NodeDocumentLookup =
  | { readonly kind: "none" }
  | { readonly kind: "found"; readonly text: string; readonly origin: string; readonly isRunning?: true }
  | { readonly kind: "failed"; readonly error: AppError };

export interface DocumentService {
  /** `nowMs` overrides the current time. */
  readonly parse: (text: string, nowMs?: number) => ParsedDocumentText;
  readonly findOwn: () => Promise<NodeDocumentLookup>;
  /** Replaces secrets with fingerprints, for readers without the admin role. */
  readonly redact: (text: string) => string;
}

/** Controls bootstrap, the separate process that runs the first boot. */
export interface BootstrapControl {
  /** `running` means that bootstrap is changing the machine and must not be interrupted. */
  state(): Promise<"idle" | "waiting" | "running" | "failed" | "done">;
  /** Like `state`, but gives a bootstrap that has just started time to report whether it is waiting. */
  settled(): Promise<"idle" | "waiting" | "running" | "failed" | "done">;
  /** Starts bootstrap again unless it is running, after a claim, a new document or a retry. */
  startUnlessRunning(): Promise<Result<void, AppError>>;
}

export interface StatusService {
  /** With `isJudged`, inspects the machine and includes the verdict over all checks. */
  health(isJudged?: boolean): Promise<HealthAnswer>;
  node(maxAgeMs?: number): Promise<NodeAnswer>;
  /** Returns a cached status that is at most a second old, and newer than the last database write or `invalidate` call. */
  recent(): Promise<NodeAnswer>;
  /** Drops the cached status, because something may have changed. */
  invalidate(): void;
  /** Updates the checks that are polled too seldom for a client that verifies a change. */
  refreshWatches?(): Promise<void>;
  disks(): Promise<Result<readonly DiskAnswer[], AppError>>;
  config(): Promise<ConfigStatusAnswer>;
}

/** Applies a document (see apply/): either all of it takes effect, or it is refused and nothing changes. */
export interface ApplyService {
  apply(request: ApplyRequest): Promise<ApplyOutcome>;
  /**
   * Called when a client presents a certificate from the pending CA. Resolves once the CA change is confirmed by that.
   */
  greet(connection: number): Promise<void>;
  /** Confirms or rolls back an apply that awaits confirmation. */
  resume(
    operation: string,
    told: { readonly word: ConfirmationDecision; readonly decidedBy: ApplyDecisionSender },
  ): Promise<ApplyOutcome>;
}

/** Manages this node's encrypted volumes. */
export interface LuksVolumeService {
  known(): readonly RecordedLuksVolume[];
  recovery(volume: RecordedLuksVolume, isReplacing: boolean): Promise<Result<Secret, AppError>>;
  addRecoveryKey(volume: RecordedLuksVolume, key: Secret): Promise<Result<void, AppError>>;
  unlock(
    volume: RecordedLuksVolume,
    key: Secret,
  ): Promise<Result<{ readonly isReboundToTpm: boolean; readonly problems: readonly AppError[] }, AppError>>;
}
