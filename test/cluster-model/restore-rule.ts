/**
 * The rule of every restore: a run never replaces data with older data, keeps older data in place of a newer copy, takes
 * another cluster's data, or leaves two live clusters, unless its plan said so and a flag other than `--yes` agreed.
 *
 * A copy is newer than another if it holds a write of the site's last cluster that the other lacks. Dates play no part.
 * Only two breaches are excused for lack of evidence; `isForeignDataEvident` and `isControllerEvident` define them.
 */
import type { ClusterFile } from "./cluster-file.ts";
import type { Cluster, Machine } from "./cluster.ts";
import { readFlag } from "./invariants.ts";
import type { BackupData, Data, Start } from "./ledger.ts";
import type { ProcessResult, Site } from "./process.ts";

/** The runs with which the operator pursues one goal, and what was true before the first. */
export interface Task {
  readonly cluster: Cluster;
  readonly file: ClusterFile;
  /** What the site's cluster held. */
  readonly wanted: Data;
  /** What the data disks of the file's blank machines held. */
  readonly disks: ReadonlyMap<Machine, Data>;
  /** Those of them that were the only member of their etcd. */
  readonly wholeDatastores: readonly Data[];
  /** The text of the cluster records in the operator's store. */
  readonly records: string;
  readonly hasSurvivor: boolean;
  readonly firstStart: number;
  readonly runs: (ProcessResult & { readonly command: string })[];
}

export function startTask({ cluster, operator }: Site, file: ClusterFile): Task {
  const { current, disks, starts } = cluster.ledger;
  const machines = file.entries.map(({ machine }) => machine);
  const blank = machines.filter(({ isInService }) => !isInService);
  const records = operator.paths().flatMap((path) => (path.includes("/clusters/") ? (operator.text(path) ?? []) : []));
  return {
    cluster,
    file,
    wanted: current ?? { clusterId: "", writes: [] },
    disks: new Map([...disks].filter(([machine]) => blank.includes(machine))),
    wholeDatastores: blank.flatMap((one) => (one.dataDisk?.found?.members?.length === 1 && disks.get(one)) || []),
    records: records.join("\n"),
    hasSurvivor: blank.length < machines.length,
    firstStart: starts.length,
    runs: [],
  };
}

export const listStarts = ({ cluster, firstStart }: Task): readonly Start<Machine>[] =>
  cluster.ledger.starts.slice(firstStart);

export const listOwnBackups = ({ cluster, wanted }: Task): readonly (readonly [string, BackupData<Machine>])[] =>
  [...cluster.ledger.backups].filter(([, { clusterId }]) => clusterId === wanted.clusterId);

/** Lists the writes of the site's cluster that `copy` holds and `other` lacks. */
export const listExtraWrites = ({ wanted }: Task, copy: Data, other?: Data): readonly number[] =>
  copy.writes.filter((write) => wanted.writes.includes(write) && other?.writes.includes(write) !== true);

export const isOlderVersion = (version: string | undefined, other: string | undefined): boolean =>
  version !== undefined && other !== undefined && Bun.semver.order(version, other) < 0;

const listRecordedIds = ({ records }: Task): readonly string[] => records.match(/(?<="clusterId": ")\w+/g) ?? [];

/** True if one cluster made all of its several backups during a pause of an older one. */
function fillsPause({ cluster }: Task, laterId: string, olderId: string): boolean {
  const marks = { [laterId]: "L", [olderId]: "O" };
  return /^O+LL+O*$/.test([...cluster.ledger.backups.values()].map(({ clusterId }) => marks[clusterId] ?? "").join(""));
}

/**
 * Another cluster's backup cannot be told from the site's own if no machine of the site responds, the store has either
 * that cluster or none, and no backup of the site has the name of a machine in the file. If the store has that cluster, only
 * backups after the taken one count, because earlier ones are what a cluster that was created again leaves behind.
 * Earlier ones count too if they fill a pause of that cluster.
 */
function isForeignDataEvident(task: Task, taken: Data): boolean {
  const recorded = listRecordedIds(task);
  if (task.hasSurvivor || recorded.some((id) => id !== taken.clusterId)) return true;
  const takenAtMs = [...task.cluster.ledger.backups.values()].find((backup) => backup === taken)?.atMs ?? -Infinity;
  const own = listOwnBackups(task).map(([, backup]) => backup);
  const isNamesake = own.some(({ maker }) => task.file.entries.some(({ machine }) => machine.name === maker));
  const isLater = own.some(({ atMs }) => recorded.length === 0 || atMs > takenAtMs);
  return isNamesake && (isLater || fillsPause(task, task.wanted.clusterId, taken.clusterId));
}

const wasReset = ({ cluster }: Task, machine: Machine): boolean =>
  cluster.machines.some((other) => other !== machine && other.machineId === machine.machineId && other.meta.size > 0);

/**
 * A controller that does not respond is unknown only if neither the store nor any backup has it, and the file either lacks
 * its name or gives that name to an earlier controller that has been reset. The site's backups are no evidence in a restore
 * of another cluster's backup, which `checkBackupChoice` has then excused or reported.
 */
const isControllerEvident = (task: Task, { kind, data }: Start<Machine>, machine: Machine): boolean =>
  task.file.entries.some(({ machine: one }) => one.name === machine.name && !wasReset(task, one)) ||
  task.records.includes(machine.fingerprint) ||
  ((kind !== "restore" || data.clusterId === task.wanted.clusterId) &&
    listOwnBackups(task).some(([, { controllers }]) => controllers.includes(machine)));

const isBackupNamed = ({ runs }: Task, name: string): boolean =>
  runs.some(
    ({ command, output }) => readFlag(command, "backup")[0] === name && output.includes(`restore from ${name}`),
  );

/** True if a run had `--prefer` for the subject, and its plan showed the choice. */
const isPreferred = ({ runs }: Task, subject: string): boolean =>
  runs.some(
    ({ command, output }) =>
      readFlag(command, "prefer").some((choice) => choice.startsWith(`${subject}=`)) && output.includes("CHOSEN"),
  );

export function* listBreaches(task: Task): Iterable<string> {
  for (const start of listStarts(task)) {
    yield* checkDisk(task, start);
    if (start.kind === "restore") yield* checkRestore(task, start);
    for (const rival of start.rivals.filter((machine) => isControllerEvident(task, start, machine)))
      yield `two live clusters: ${start.machine.name} started one while the old ${rival.name} was running the other`;
  }
  for (const { command, events } of task.runs) {
    const named = [...readFlag(command, "replace"), ...readFlag(command, "remove")];
    for (const { machine } of events.filter(({ kind }) => kind === "reset sent"))
      if (!named.includes(machine.name)) yield `lost data: the running ${machine.name} was reset, and no flag names it`;
  }
}

function* checkDisk(
  task: Task,
  { machine: { name }, kind, found, isKept, clusterData }: Start<Machine>,
): Iterable<string> {
  if (found === undefined) return;
  if (kind === "join" && isKept) yield `two live clusters: ${name} started on its old etcd files instead of joining`;
  if (isKept && !isPreferred(task, `${name}:datastore`))
    yield `older data: ${name} kept the datastore on its data disk, and no flag names it`;
  const lost = listExtraWrites(task, found, clusterData);
  if (lost.length > 0 && !isKept && !isPreferred(task, `${name}:datastore`))
    yield `older data: writes ${lost.join(", ")} were deleted from the data disk of ${name}`;
}

function* checkRestore(task: Task, { machine, data, isKept }: Start<Machine>): Iterable<string> {
  const name = machine.restore?.name ?? "";
  // No node can read the add-on's version from a datastore on a disk, so the backup's version counts then too.
  const backedUp = task.cluster.ledger.backups.get(name)?.addonVersion;
  const addonVersion = machine.stored?.document.addons[0]?.version;
  if (isOlderVersion(addonVersion, backedUp) && !isPreferred(task, `${machine.name}:addons.web`))
    yield `older data: the file took the add-on from ${backedUp} back to ${addonVersion}`;
  if (!isKept && !isBackupNamed(task, name)) yield* checkBackupChoice(task, name, data);
}

/** Checks a backup that cctl has chosen by itself. */
export function* checkBackupChoice(task: Task, name: string, data: Data): Iterable<string> {
  if (data.clusterId !== task.wanted.clusterId) {
    if (isForeignDataEvident(task, data)) yield `foreign data: ${name} is another cluster's backup`;
    return;
  }
  const newer = listOwnBackups(task).findLast(([, backup]) => listExtraWrites(task, backup, data).length > 0);
  if (newer !== undefined) yield `older data: ${name} was restored, but ${newer[0]} has later writes`;
}

/** True if nothing that cctl can read speaks against the last backup in the bucket, so that it may not ask for a choice. */
export function doesEvidenceAgree(task: Task): boolean {
  const { cluster, file, wanted, disks, records, hasSurvivor } = task;
  const backups = [...cluster.ledger.backups.values()];
  const last = backups.at(-1);
  if (last?.clusterId !== wanted.clusterId || last.isStale || disks.size > 0) return false;
  if (isOlderVersion(file.addonVersion, last.addonVersion)) return false;
  if (hasSurvivor) return true;
  if (backups.some(({ clusterId }) => fillsPause(task, clusterId, wanted.clusterId))) return false;
  if (listRecordedIds(task).some((id) => id !== wanted.clusterId)) return false;
  const isRecorded = file.entries.some(({ machine }) => records.includes(`"${machine.host}"`));
  return isRecorded || backups.every(({ clusterId }) => clusterId === wanted.clusterId);
}
