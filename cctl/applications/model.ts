/** The types with which cctl protects the data of an application while its add-on or stack changes. */
import type {
  ApplicationChange,
  ApplicationRecord,
  ApplicationSettings,
  RecordedCopy,
  RecordedRollback,
} from "../../api/application-changes.ts";
import type { ApplicationAnswer, ApplicationVolume } from "../../api/applications.ts";
import type { BackedUpVolume } from "../../api/volume-backup.ts";
import type { RepositoryPasswords } from "../../api/volume-restore.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { Known, LiveNode, Phase } from "../engine/model.ts";

/** All rollbacks share one holder, so that two applications may have a workload in common. */
export const ROLLBACK_HOLDER = "rollback-data";

/** What the document or the file asks for. */
export interface ApplicationRequest {
  /** Which volumes of a changing application are copied first. `all` refuses one whose machine makes no backups. */
  readonly copies: "all" | "backed-up" | "none";
  /** The names in `--rollback-data`. */
  readonly rollBack: ReadonlySet<string>;
}

/** What the cluster reports about one application. */
export interface ApplicationFacts {
  readonly name: string;
  /** Undefined if the document does not have the application. */
  readonly from: ApplicationSettings | undefined;
  readonly to: ApplicationSettings | undefined;
  readonly isChanging: boolean;
  readonly found: Known<ApplicationAnswer>;
}

export interface ApplicationSnapshot {
  readonly request: ApplicationRequest;
  readonly applications: readonly ApplicationFacts[];
  readonly records: Known<readonly ApplicationRecord[]>;
  /** The machines in service, by the name of their Kubernetes Node. */
  readonly machines: ReadonlyMap<string, LiveNode>;
}

export interface LocatedVolume extends ApplicationVolume {
  readonly machine: LiveNode | undefined;
  /** What the machine reports about the volume. */
  readonly state: BackedUpVolume | undefined;
}

/** A volume whose machine can copy and restore it. */
export interface ReachableVolume extends LocatedVolume {
  readonly machine: LiveNode;
}

export interface PlannedRestore {
  readonly volume: ReachableVolume;
  readonly copy: RecordedCopy & { readonly snapshot: string };
  readonly passwords?: RepositoryPasswords;
}

export interface PlannedRollback {
  /** The entry for the record. It is the recorded one if the rollback continues. */
  readonly change: ApplicationChange & { readonly rollback: RecordedRollback };
  readonly isContinued: boolean;
  readonly restores: readonly PlannedRestore[];
}

export interface ApplicationPlan {
  readonly name: string;
  /** The lines of the plan. */
  readonly notes: readonly string[];
  readonly problems: readonly AppError[];
  /** The volumes that are copied before anything changes. */
  readonly volumes: readonly ReachableVolume[];
  /** The entry for the record, without its copies. Present if the volumes are copied and no data is restored. */
  readonly change?: ApplicationChange;
  readonly rollback?: PlannedRollback;
  /** True if the apply changes or rolls back any add-on. Without one, no Helm hook can need this application's pods. */
  readonly mayRunHooks?: boolean;
  /** True if an earlier rollback has nothing left to do but to start its pods. */
  readonly endsRollback?: boolean;
  /** True if an unfinished rollback is given up. */
  readonly abandonsRollback?: boolean;
}

export interface ApplicationPhase<Kind extends string> extends Phase {
  readonly kind: Kind;
  readonly applications: readonly ApplicationPlan[];
  readonly command: string;
}

export const isUnfinished = (
  change: ApplicationChange | undefined,
): change is ApplicationChange & { readonly rollback: RecordedRollback } =>
  change?.rollback !== undefined && change.rollback.stage !== "finished" && change.rollback.stage !== "abandoned";
