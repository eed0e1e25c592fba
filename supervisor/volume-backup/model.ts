/** Defines the layout of a destination for volume backups, and the tags that say what a snapshot holds. */
import { basename, dirname } from "node:path";
import type { VolumeCopySelection } from "../../api/volume-backup.ts";
import type { Document } from "../../config/document.ts";
import { BACKUP_STAGE_NAME } from "../../k0s/volumes/model.ts";
import { fail } from "../../lib/core/app-error.ts";
import type { NodePaths } from "../../lib/core/paths.ts";
import type { Host, S3BucketOpener } from "../../lib/core/ports.ts";
import type { ResticSnapshot } from "../../restic/model.ts";
import type { AppliedConfigBaseline } from "../../state/model.ts";
import type { NodeStateStore } from "../../state/open.ts";

/** restic's cache and temporary files are on the data partition, because the state partition is too small for them. */
export const RESTIC_WORK_DIRECTORY = "/var/corium/restic";

export interface RepositoryDependencies {
  readonly host: Host;
  readonly paths: Pick<NodePaths, "stateDir" | "runDir">;
  readonly openBucket: S3BucketOpener;
  /** Aborts restic and the requests to a bucket. */
  readonly signal?: AbortSignal;
  /** Replaces `RESTIC_WORK_DIRECTORY`. */
  readonly workDirectory?: string;
}

export interface VolumeTaskDependencies extends RepositoryDependencies {
  readonly state: NodeStateStore;
  readonly signal: AbortSignal;
}

export type VolumeBackupBlock = NonNullable<NonNullable<Document["backup"]>["volumes"]>;

export interface VolumeTaskPlan {
  readonly baseline: AppliedConfigBaseline;
  readonly document: Document;
  /** The destination in restic's notation. */
  readonly location: string;
  readonly settings: VolumeBackupBlock & { readonly keep: number };
}

/** A running backup, copy or check. */
export interface VolumeTask extends VolumeTaskDependencies, VolumeTaskPlan {
  readonly id: string;
  /** Present if the task copies only some volumes. */
  readonly copy?: VolumeCopySelection | undefined;
}

export const VOLUMES_NOT_SCHEDULED = fail("not-scheduled", "the node's document does not back up volumes", {
  hint: "add backup.volumes to the document and apply it",
});

export const PASSWORD_FILE_PREFIX = "password-";

/** A repository's name is `NODE-SUFFIX`. The suffix is random, so each installation of a node has its own. */
export const passwordFileName = (repository: string): string => `${PASSWORD_FILE_PREFIX}${repository}.age`;
export const repositoryDirectoryName = (repository: string): string => `restic-${repository}`;

export function parsePasswordFileName(file: string): { readonly name: string; readonly node: string } | undefined {
  const [, name, node] = /^password-(([A-Za-z0-9.-]+)-[0-9a-f]{12})\.age$/.exec(file) ?? [];
  return name === undefined || node === undefined ? undefined : { name, node };
}

/** Two clusters may share a name and a destination. */
export const isOfCluster = (
  { clusterId }: { readonly clusterId?: string | undefined },
  wanted: string | undefined,
): boolean => clusterId === undefined || wanted === undefined || clusterId === wanted;

/** The stage is beside its directory, so that it is on the same filesystem and out of the pods' reach. */
export const toStagePath = (path: string): string => `${dirname(path)}/${BACKUP_STAGE_NAME}/${basename(path)}`;

export const fromStagePath = (path: string): string | undefined =>
  basename(dirname(path)) === BACKUP_STAGE_NAME ? `${dirname(dirname(path))}/${basename(path)}` : undefined;

/** What one snapshot holds. */
export interface CopySource {
  readonly kind: "volume" | "directory";
  /** The name of a volume's directory (`PV_NAMESPACE_CLAIM`), or an entry of `backup.volumes.directories`. */
  readonly name: string;
  /** True for the copies that precede an erasure. They count as another source than the backups of the same directory. */
  readonly isSafety?: true;
}

export type CopyConsistency = "live" | "paused";

export interface SnapshotOrder {
  readonly at: string;
  /** Higher is newer. An unnumbered snapshot that was made after run N has N + 0.5. */
  readonly sequence?: number;
  readonly isFromFuture?: boolean;
}

export type OrderedSnapshot = ResticSnapshot & SnapshotOrder;

export interface DiskUse {
  readonly usedBytes: number;
  readonly isSparse: boolean;
}

/** A snapshot that is known to be complete. */
export interface GoodCopy extends OrderedSnapshot, Partial<DiskUse> {
  readonly source: CopySource;
  readonly consistency: CopyConsistency;
  readonly sizeBytes: number;
  /** The ID that the cluster's backups have too. It tells clusters of the same name apart. */
  readonly clusterId?: string;
}

/** Older releases know no source with this prefix, so they neither restore nor delete a safety copy. */
const SAFETY_PREFIX = "safety-";

/** restic splits a tag at commas and trims it. */
export const sourceTag = ({ kind, name, isSafety }: CopySource): string =>
  `${isSafety ? SAFETY_PREFIX : ""}${kind}=${encodeURIComponent(name).replaceAll("%2F", "/")}`;

/** These tags are added to a finished snapshot, because restic also saves one that is incomplete or outlasted its pause. */
export const goodCopyTags = (consistency: CopyConsistency, sizeBytes: number): readonly string[] => [
  "good",
  `consistency=${consistency}`,
  `bytes=${sizeBytes}`,
];

export const diskUseTags = ({ usedBytes, isSparse }: DiskUse): readonly string[] => [
  `used=${usedBytes}`,
  ...(isSparse ? ["sparse"] : []),
];

export const findTagValue = ({ tags }: ResticSnapshot, key: string): string | undefined =>
  tags.find((tag) => tag.startsWith(`${key}=`))?.slice(key.length + 1);

function parseSource(snapshot: ResticSnapshot): CopySource | undefined {
  const prefix = snapshot.tags.some((tag) => tag.startsWith(SAFETY_PREFIX)) ? SAFETY_PREFIX : "";
  const kind = findTagValue(snapshot, `${prefix}volume`) === undefined ? "directory" : "volume";
  const name = new URLSearchParams(`name=${findTagValue(snapshot, `${prefix}${kind}`) ?? ""}`).get("name");
  return name ? { kind, name, ...(prefix !== "" && { isSafety: true }) } : undefined;
}

/** This tag marks the snapshot of a source that has had no files so far. It holds the subdirectories and their owners. */
export const EMPTY_TAG = "empty";

/** This tag marks a snapshot that was made for the change of an application, and not by a backup of the whole node. */
export const CHANGE_TAG = "change";

/** With this tag, a safety copy keeps the snapshot that replaces its data from expiring. */
export const holdTag = (id: string): string => `holds=${id}`;

/** These tags prove that a run has left out a claim on purpose, and did not fail before it. */
const EXCLUDED_TAG_PREFIX = "excluded=";
export const excludedTag = (name: string): string => `${EXCLUDED_TAG_PREFIX}${name}`;
export const listExcludedClaims = ({ tags }: ResticSnapshot): readonly string[] =>
  tags.flatMap((tag) => (tag.startsWith(EXCLUDED_TAG_PREFIX) ? tag.slice(EXCLUDED_TAG_PREFIX.length) : []));

function parseCopy(snapshot: OrderedSnapshot): readonly GoodCopy[] {
  const [source, clusterId] = [parseSource(snapshot), findTagValue(snapshot, "cluster")];
  if (source === undefined) return [];
  const consistency = findTagValue(snapshot, "consistency") === "paused" ? "paused" : "live";
  const sizeBytes = Number(findTagValue(snapshot, "bytes")) || 0;
  const usedBytes = Number(findTagValue(snapshot, "used"));
  const use = Number.isNaN(usedBytes) ? {} : { usedBytes, isSparse: snapshot.tags.includes("sparse") };
  return [{ ...snapshot, source, consistency, sizeBytes, ...use, ...(clusterId && { clusterId }) }];
}

/** Returns the complete snapshots of every source, in the given order. */
export const selectCompleteCopies = (snapshots: readonly OrderedSnapshot[]): readonly GoodCopy[] =>
  snapshots.filter(({ tags }) => tags.includes("good")).flatMap(parseCopy);

/** Returns the snapshots that a restore may choose by itself, in the given order. */
export const selectGoodCopies = (snapshots: readonly OrderedSnapshot[]): readonly GoodCopy[] =>
  selectCompleteCopies(snapshots).filter(({ source }) => source.isSafety !== true);

/**
 * Returns the snapshots of empty sources, from a list that is sorted newest first. Any later snapshot cancels one, because
 * the source may have data by then. A restore may use them only if no repository has a good copy.
 */
export const selectEmptyCopies = (snapshots: readonly OrderedSnapshot[]): readonly GoodCopy[] =>
  snapshots
    .filter(({ tags }) => tags.includes(EMPTY_TAG))
    .flatMap(parseCopy)
    .filter(({ id, source }) => snapshots.find(({ tags }) => tags.includes(sourceTag(source)))?.id === id);
