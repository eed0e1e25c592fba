/** Records at the destination that this machine has replaced others, and finds out whether it has been replaced itself. */
import type { RivalMachines } from "../../api/volume-backup.ts";
import type { VolumeRestoreScope } from "../../api/volume-restore.ts";
import type { Document } from "../../config/document.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import type { NodeStateStore } from "../../state/open.ts";
import { readClusterDataTimestamps, readRehearsalRecord } from "../../state/restored.ts";
import { openVolumeDestination, type VolumeDestination } from "./destination.ts";
import {
  isOfCluster,
  PASSWORD_FILE_PREFIX,
  parsePasswordFileName,
  type RepositoryDependencies,
  type VolumeTask,
} from "./model.ts";
import type { OwnRepository } from "./own-repository.ts";
import { readRecordFiles, writeRecordFile } from "./record-files.ts";
import { readOwnTakeover, readVolumeBackupRecord, recordOwnTakeover, updateVolumeBackupRecord } from "./records.ts";
import type { StoredRepository } from "./repositories.ts";
import { findLastRunNumber, readRepositoryInfos } from "./sequence.ts";
import { listSuccessors, type Takeover, TAKEOVER_FILE_PREFIX, takeoverFileName, takeoverSchema } from "./succession.ts";

type Outcome<T> = Promise<Result<T, AppError>>;
type SuccessionTask = Pick<VolumeTask, "host" | "state" | "baseline" | "location">;

/** What a destination says about one cluster's machines. */
interface DestinationRecords {
  readonly clusterId: string | undefined;
  readonly lastSequence: number;
  readonly repositories: readonly Omit<StoredRepository, "encryptedPassword">[];
  readonly takeovers: readonly Takeover[];
}

export async function readTakeovers(at: VolumeDestination, clusterId: string | undefined): Outcome<Takeover[]> {
  const files = await readRecordFiles(at, TAKEOVER_FILE_PREFIX, takeoverSchema);
  return files.ok ? ok([...files.value.values()].filter((each) => isOfCluster(each, clusterId))) : files;
}

async function readRecords(at: VolumeDestination, clusterId: string | undefined): Outcome<DestinationRecords> {
  const files = await at.list(PASSWORD_FILE_PREFIX);
  if (!files.ok) return files;
  const infos = await readRepositoryInfos(at);
  if (!infos.ok) return infos;
  const takeovers = await readTakeovers(at, clusterId);
  if (!takeovers.ok) return takeovers;
  const repositories = files.value
    .flatMap((file) => parsePasswordFileName(file) ?? [])
    .map((each) => ({ ...each, info: infos.value.get(each.name) }))
    .filter(({ info }) => isOfCluster(info ?? {}, clusterId));
  return ok({ clusterId, lastSequence: findLastRunNumber(infos.value), repositories, takeovers: takeovers.value });
}

function createTakeover(
  { clock, random }: Host,
  { clusterId, lastSequence, repositories, takeovers }: DestinationRecords,
  nodes: readonly string[],
): Takeover {
  const isReplaced = (node: string): boolean => nodes.includes(node.toLowerCase());
  return {
    id: Buffer.from(random.bytes(6)).toString("hex"),
    at: new Date(clock.nowMs()).toISOString(),
    clusterId,
    sequence: lastSequence,
    nodes: [...nodes],
    predecessors: [
      ...repositories.flatMap(({ name, node }) => (isReplaced(node) ? name : [])),
      ...takeovers.flatMap((each) => (each.nodes.some(isReplaced) ? each.id : [])),
    ],
  };
}

/**
 * Records that a first boot has restored the volumes of other machines. What fails here is left to the machine's first run,
 * because a restore must also work with a destination that it can only read.
 */
export async function recordTakeover(
  ports: RepositoryDependencies & { readonly state: Pick<NodeStateStore, "meta"> },
  source: Document | undefined,
  { clusterId, ...scope }: VolumeRestoreScope,
  copies: readonly { readonly node: string }[],
): Promise<void> {
  const { host, state } = ports;
  const names = new Set([...scope.nodes, ...copies.map(({ node }) => node)]);
  const nodes = [...names].filter((node) => !scope.otherNodes.includes(node));
  if (readRehearsalRecord(state.meta) !== undefined) return;
  recordOwnTakeover(state, { at: new Date(host.clock.nowMs()).toISOString(), nodes });
  // Without the ID, the record could name the repositories of another site.
  if (source === undefined || clusterId === undefined) return;
  const destination = await openVolumeDestination(ports, source);
  if (!destination.ok) return;
  const records = await readRecords(destination.value, clusterId);
  if (!records.ok) return;
  const takeover = createTakeover(host, records.value, nodes);
  recordOwnTakeover(state, takeover);
  await writeRecordFile(destination.value, takeoverFileName(takeover), takeover);
}

/** Returns the takeover with which `cctl unfence`, or else the next run, takes the volumes back, if it needs one. */
function planTakingBack(task: SuccessionTask, records: DestinationRecords, repository: string): Takeover | undefined {
  const unfencedAtMs = readUnfenceTime(task);
  if (unfencedAtMs === undefined || unfencedAtMs === readVolumeBackupRecord(task.state, task.location).unfencedAtMs)
    return undefined;
  const successors = listSuccessors(records.takeovers, repository);
  // The operator has not overruled a restore that came later.
  if (successors.length === 0 || successors.some(({ at }) => Date.parse(at) > unfencedAtMs)) return undefined;
  const takeover = createTakeover(task.host, records, [task.baseline.hostname.toLowerCase()]);
  const overruled = successors.flatMap((each) => [each.id, each.repository ?? []].flat());
  return { ...takeover, predecessors: [...new Set([...takeover.predecessors, ...overruled])] };
}

function readUnfenceTime({ state }: SuccessionTask): number | undefined {
  const dates = readClusterDataTimestamps(state.meta);
  return dates?.overruledAtMs === undefined ? undefined : dates.sinceMs;
}

function findOwnTakeover(task: SuccessionTask, records: DestinationRecords, repository: string): Takeover | undefined {
  const stored = readOwnTakeover(task.state);
  if (stored === undefined) return undefined;
  // A clone of the system disk has the record, but a repository of its own.
  if ("id" in stored) return (stored.repository ?? repository) === repository ? stored : undefined;
  const takeover = { ...createTakeover(task.host, records, stored.nodes), at: stored.at };
  // This machine may have been replaced itself before its first run.
  const isOutdated = records.takeovers.some(({ id, at }) => takeover.predecessors.includes(id) && at > stored.at);
  return isOutdated ? undefined : takeover;
}

/**
 * Publishes this machine's takeover before a run makes copies, and records which other machines claim its volumes.
 * Returns the number that the run must exceed.
 */
export async function updateSuccession(
  task: SuccessionTask,
  { name, destination }: Pick<OwnRepository, "name" | "destination">,
  clusterId: string | undefined,
): Outcome<number> {
  const { state, location } = task;
  const read = await readRecords(destination, clusterId);
  if (!read.ok) return read;
  let records = read.value;
  for (const find of [findOwnTakeover, planTakingBack]) {
    const found = find(task, records, name);
    if (found === undefined) continue;
    const takeover = { ...found, predecessors: found.predecessors.filter((each) => each !== name), repository: name };
    if (records.takeovers.some(({ id, repository }) => id === takeover.id && repository === name)) continue;
    recordOwnTakeover(state, takeover);
    const written = await writeRecordFile(destination, takeoverFileName(takeover), takeover);
    if (!written.ok) return written;
    records = { ...records, takeovers: [...records.takeovers.filter(({ id }) => id !== takeover.id), takeover] };
  }
  updateVolumeBackupRecord(state, location, {
    rivals: findRivals(records, name, location),
    unfencedAtMs: readUnfenceTime(task),
  });
  return ok(Math.max(0, ...records.takeovers.map(({ sequence }) => sequence)));
}

function findRivals(
  { takeovers, repositories }: DestinationRecords,
  own: string,
  location: string,
): RivalMachines | undefined {
  const [successor] = listSuccessors(takeovers, own);
  if (successor !== undefined)
    return { replacedBy: { at: successor.at, file: `${location}/${takeoverFileName(successor)}` } };
  const lastOwnRun = repositories.find(({ name }) => name === own)?.info?.sequence ?? 0;
  const stale = repositories.flatMap(({ name, info }) =>
    listSuccessors(takeovers, name).some(
      ({ repository, sequence }) => repository === own && (info?.sequence ?? 0) > Math.max(sequence, lastOwnRun),
    )
      ? name
      : [],
  );
  return stale.length === 0 ? undefined : { staleRepositories: stale };
}
