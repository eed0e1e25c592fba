/** What the routes work with; the composition root fills it, tests fill it with fakes. */
import type { Teller, Word } from "../../apply/hold.ts";
import type { ApplyOutcome, ApplyRequest } from "../../apply/service/model.ts";
import type { AdoptOutcome, AdoptRequest } from "../../apply/adopt.ts";
import type { Document } from "../../config/document.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { Finding } from "../../lib/core/finding.ts";
import type { Paths } from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { Result } from "../../lib/core/result.ts";
import type { Secret } from "../../lib/core/secret.ts";
import type { KnownVolume } from "../../luks/model.ts";
import type { State } from "../../state/open.ts";
import type { BackupPorts } from "../backup/model.ts";
import type { Installer } from "../first-boot/installer.ts";
import type { ArrayDuty } from "../watches/array-duty.ts";
import type { OtherBoard } from "../node/board-hold.ts";
import type { HalfMembers } from "../watches/half-members.ts";
import type { StandDownWatcher } from "../restore/fence-watch.ts";
import type { ResetService } from "../operations/reset-service.ts";
import type { RestoreService } from "../restore/model.ts";
import type { ConfigStatusAnswer, DiskAnswer, HealthAnswer, NodeAnswer } from "../../api/wire.ts";
import type { UpgradeService } from "../upgrade/model.ts";
import type { CaChallenge } from "./ca-challenge.ts";
import type { Connections } from "./connections.ts";
import type { Enrolment } from "./enrolment.ts";

export interface ApiServices {
  readonly host: Host;
  readonly paths: Paths;
  readonly version: string;
  readonly state: State;
  /** The database can't be used: what is answered from it would be wrong, so it is refused with 503. */
  readonly stateProblem?: AppError;
  /** The node is held back, and may be a clone: changes that could reach the cluster are refused. */
  readonly otherBoard?: OtherBoard | undefined;
  /** Present while nobody owns the node and it may be claimed. */
  readonly enrolment?: Enrolment;
  readonly config: ConfigService;
  readonly bootstrap: BootstrapControl;
  readonly status: StatusService;
  /** Present once the node has something to compare with. */
  readonly apply: ApplyService;
  /** On a live system only. */
  readonly install?: Installer;
  /** On a system that was booted from its disk. */
  readonly upgrades?: UpgradeService | undefined;
  /** Booted from its disk: elsewhere /var is in memory, or somebody else's. */
  readonly isInstalled?: boolean;
  readonly caChallenge: CaChallenge;
  readonly connections: Pick<Connections, "certified">;
  readonly volumes: VolumeService;
  /** One disk in the place of another. */
  readonly disks: ArrayDuty["disks"];
  /** Only on a node: elsewhere the disks are somebody else's. */
  readonly diskAdditions?: ArrayDuty["additions"];
  readonly arrayStarts: ArrayDuty["starts"];
  /** Only on a node: elsewhere units and folders are somebody else's. */
  readonly backups?: BackupPorts;
  /** Joins of other controllers that were cut off. */
  readonly halfMembers: Pick<HalfMembers, "free">;
  /** Only on a node in service whose record of what it runs is gone. */
  readonly adopt?: (request: AdoptRequest) => Promise<AdoptOutcome>;
  /** Not on a live system, which keeps nothing. */
  readonly reset?: ResetService;
  /** Not on a live system either. */
  readonly restore?: RestoreService;
  /** Only on a node that has its records and is on its own board. */
  readonly standDown?: Pick<StandDownWatcher, "answer" | "overrule">;
}

export interface ParsedText {
  readonly findings: readonly Finding[];
  readonly document?: Document;
}

/** The node's own document, as bootstrap would find it now. */
export type OwnDocument =
  | { readonly kind: "none" }
  | { readonly kind: "found"; readonly text: string; readonly origin: string; readonly isRunning?: true }
  | { readonly kind: "failed"; readonly error: AppError };

export interface ConfigService {
  /** `nowMs`: other than the clock's. */
  readonly parse: (text: string, nowMs?: number) => ParsedText;
  readonly findOwn: () => Promise<OwnDocument>;
  /** For readers below admin: secrets as fingerprints. */
  readonly redact: (text: string) => string;
}

/** The other process that changes the node. */
export interface BootstrapControl {
  /** `running`: it changes the machine right now, and may not be disturbed. */
  state(): Promise<"idle" | "waiting" | "running" | "failed" | "done">;
  /** As `state`, but one that has begun and said nothing yet is given time to say whether it waits. */
  settled(): Promise<"idle" | "waiting" | "running" | "failed" | "done">;
  /** Start it again unless it runs: a claim, a document or a retry has come. */
  poke(): Promise<Result<void, AppError>>;
}

export interface StatusService {
  /** `isJudged`: with the verdict over all checks, for which the machine is looked at. */
  health(isJudged?: boolean): Promise<HealthAnswer>;
  node(maxAgeMs?: number): Promise<NodeAnswer>;
  /** A second old at most, and younger than all that is recorded or was told by `outdate`. */
  recent(): Promise<NodeAnswer>;
  /** Something may have been changed. */
  outdate(): void;
  disks(): Promise<Result<readonly DiskAnswer[], AppError>>;
  config(): Promise<ConfigStatusAnswer>;
}

/** The gate (apply/): refuses without a trace, or makes the whole document true. */
export interface ApplyService {
  apply(request: ApplyRequest): Promise<ApplyOutcome>;
  /** Somebody came with a certificate of the CA that waits: what is confirmed by that is done when it resolves. */
  greet(connection: number): Promise<void>;
  /** Goes on with an apply that waits, or takes it back. */
  resume(operation: string, told: { readonly word: Word; readonly teller: Teller }): Promise<ApplyOutcome>;
}

/** Encrypted volumes of this node. */
export interface VolumeService {
  known(): readonly KnownVolume[];
  recovery(volume: KnownVolume, isReplacing: boolean): Promise<Result<Secret, AppError>>;
  unlock(
    volume: KnownVolume,
    key: Secret,
  ): Promise<Result<{ readonly isBoundAnew: boolean; readonly problems: readonly AppError[] }, AppError>>;
}
