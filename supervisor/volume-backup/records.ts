/** Stores what the node knows about its repository. A reset erases it, and a restore does not bring it back. */
import type { BackedUpVolume, RivalMachines, VolumeBackupOutcome, VolumeCopyOutcome } from "../../api/volume-backup.ts";
import { parseJson } from "../../lib/core/json.ts";
import type { NodeStateStore } from "../../state/open.ts";
import type { Takeover } from "./succession.ts";

type MetaStore = Pick<NodeStateStore, "meta">;

export interface RepositoryIdentity {
  readonly name: string;
  readonly password: string;
  /** A clone of the system disk gets a new machine ID, and must not share the repository. */
  readonly machineId: string;
}

export const readRepositoryIdentity = ({ meta }: MetaStore): RepositoryIdentity | undefined =>
  parseJson(meta.get("volume-repository") ?? "") as RepositoryIdentity | undefined;

export const recordRepositoryIdentity = ({ meta }: MetaStore, identity: RepositoryIdentity): void =>
  meta.set("volume-repository", JSON.stringify(identity));

/** A restore that did not read the destination records only this much. */
type OwnTakeover = Takeover | Pick<Takeover, "at" | "nodes">;

export const readOwnTakeover = ({ meta }: MetaStore): OwnTakeover | undefined =>
  parseJson(meta.get("volume-takeover") ?? "") as OwnTakeover | undefined;

export const recordOwnTakeover = ({ meta }: MetaStore, takeover: OwnTakeover): void =>
  meta.set("volume-takeover", JSON.stringify(takeover));

export interface VolumeBackupRecord {
  readonly repository?: string;
  /** The password file that was last written and verified. */
  readonly passwordFile?: { readonly sha256: string; readonly recipients: readonly string[] };
  readonly volumes?: readonly BackedUpVolume[];
  readonly lastBackup?: VolumeBackupOutcome;
  /** When a backup started that has no outcome yet. */
  readonly unfinishedSince?: string | undefined;
  readonly lastCheck?: VolumeBackupOutcome;
  readonly lastCopy?: VolumeCopyOutcome;
  /** The results of the last run that made safety copies. They are no backups, so `volumes` does not show them. */
  readonly safetyCopies?: readonly BackedUpVolume[];
  /** The snapshots from before changes of applications that must not expire. */
  readonly held?: readonly string[];
  /** What a check found. It stays until a check passes or the repository is replaced. */
  readonly damage?: string | undefined;
  readonly rivals?: RivalMachines | undefined;
  /** The time of the last unfencing that a run has acted on. */
  readonly unfencedAtMs?: number | undefined;
}

/** Returns an empty record if the stored one is about another destination, where a restore would not look. */
export function readVolumeBackupRecord({ meta }: MetaStore, destination: string | undefined): VolumeBackupRecord {
  const stored: VolumeBackupRecord & { destination?: string } = parseJson(meta.get("volume-backups") ?? "") ?? {};
  return stored.destination === destination ? stored : {};
}

export const updateVolumeBackupRecord = (state: MetaStore, destination: string, change: VolumeBackupRecord): void =>
  state.meta.set(
    "volume-backups",
    JSON.stringify({ ...readVolumeBackupRecord(state, destination), ...change, destination }),
  );
