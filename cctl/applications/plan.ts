/** Decides what happens to the data of each application: it is copied first, rolled back, or only described. */
import type { ApplicationChange, RecordedCopy } from "../../api/application-changes.ts";
import type { ApplicationAnswer, ApplicationVolume } from "../../api/applications.ts";
import { formatSnapshotId } from "../../api/messages/volume-restore.ts";
import { type AppError, appError, formatErrorOnOneLine } from "../../lib/core/app-error.ts";
import { formatTimestamp } from "../output/lists.ts";
import { formatShortDuration } from "../output/printable.ts";
import {
  type ApplicationFacts,
  type ApplicationPlan,
  type ApplicationSnapshot,
  type LocatedVolume,
  type PlannedRestore,
  type PlannedRollback,
  type ReachableVolume,
  isUnfinished,
} from "./model.ts";
import { backsUpVolumes, isSameRollback, selectChangesFrom } from "./select.ts";

export const WITHOUT_COPY_HINT = "to go on without a copy, pass --no-backup";

const NOT_BACKED_UP = "no copy, because its machine does not back up volumes";

/** The settings of an application that the document drops. */
const REMOVED = { digest: "" } as const;

type PlanParts = Partial<Omit<ApplicationPlan, "name">>;

export function planApplications(snapshot: ApplicationSnapshot, nowMs: number): readonly ApplicationPlan[] {
  return snapshot.applications
    .map((facts) => ({ name: facts.name, notes: [], problems: [], volumes: [], ...planOne(snapshot, facts, nowMs) }))
    .filter(({ notes, problems }) => notes.length + problems.length > 0);
}

function planOne(snapshot: ApplicationSnapshot, facts: ApplicationFacts, nowMs: number): PlanParts {
  const { copies, rollBack } = snapshot.request;
  const changes = listChanges(snapshot, facts.name);
  const open = changes.find(isUnfinished);
  if (open !== undefined && rollBack.has(facts.name) && isSameRollback(open, changes, facts.to))
    return planChange(snapshot, facts, nowMs, open);
  const parts = planChange(snapshot, facts, nowMs);
  if (open === undefined) return parts;
  // The data and the settings match again, so another change may follow, such as the fix for a hook that has failed.
  if (open.rollback.stage === "applying" && open.to.digest === facts.from?.digest)
    return { ...withNote(parts, "the pods that its last rollback has left stopped will start"), endsRollback: true };
  if (copies !== "none" || rollBack.size > 0) return { problems: [unfinishedError(facts.name, open)] };
  const warning = "its unfinished rollback is GIVEN UP: its pods start, although only some data may be restored";
  return { ...withNote(parts, warning), abandonsRollback: true };
}

function planChange(
  snapshot: ApplicationSnapshot,
  facts: ApplicationFacts,
  nowMs: number,
  continued?: PlannedRollback["change"],
): PlanParts {
  const { request, records } = snapshot;
  const { name, found } = facts;
  const isRollingBack = request.rollBack.has(name);
  if (!isRollingBack && request.copies === "none")
    return { notes: facts.isChanging ? describeLastCopies(snapshot, facts, nowMs) : [] };
  if (!found.ok || !records.ok) {
    const [cause] = [found, records].flatMap((result) => (result.ok ? [] : result.error));
    const hint = isRollingBack ? "fix the cause, then run the same command again" : WITHOUT_COPY_HINT;
    const problem = appError("kubernetes", `failed to find the volumes of ${name}`, { ...(cause && { cause }), hint });
    return { problems: [problem] };
  }
  if (continued !== undefined) return planRestores(snapshot, found.value, { change: continued, isContinued: true });
  return isRollingBack ? planRollback(snapshot, facts, found.value) : planCopy(snapshot, facts, found.value);
}

const unfinishedError = (name: string, { to }: ApplicationChange): AppError =>
  appError("busy", `the rollback of the data of ${name} is unfinished`, {
    hint: `to finish it, run \`cctl cluster apply --rollback-data ${name}\` with ${to.version ?? "the same settings"} in the file; to give it up, run \`cctl cluster apply --no-backup\` without that flag`,
  });

const listChanges = ({ records }: ApplicationSnapshot, name: string): readonly ApplicationChange[] =>
  (records.ok ? records.value : []).find((record) => record.name === name)?.changes ?? [];

function locate({ machines }: ApplicationSnapshot, { name, node, path }: ApplicationVolume): LocatedVolume {
  const machine = machines.get(node);
  return { name, node, path, machine, state: machine?.status.volumeBackup?.volumes.find((one) => one.path === path) };
}

const isReachable = (volume: LocatedVolume): volume is ReachableVolume => volume.machine !== undefined;

const formatPlace = ({ name, node }: ApplicationVolume): string => `${name} on ${node}`;

const describeOtherClaims = ({ otherClaims }: ApplicationAnswer): readonly string[] =>
  otherClaims.map((claim) => `${claim}: no copy, because it has another StorageClass`);

function describeLastCopies(snapshot: ApplicationSnapshot, { found }: ApplicationFacts, nowMs: number): string[] {
  if (!found.ok) return [`failed to find its volumes: ${formatErrorOnOneLine(found.error)}`];
  const describe = ({ machine, state }: LocatedVolume): string => {
    if (state === undefined) return "its last copy is unknown, because its machine does not report it";
    if (state.good === undefined)
      return machine !== undefined && backsUpVolumes(machine) ? "no copy so far" : NOT_BACKED_UP;
    return `last copy ${formatShortDuration(Math.max(0, Math.round((nowMs - Date.parse(state.good.at)) / 1000)))} ago`;
  };
  const lines = found.value.volumes.map((volume) => `${formatPlace(volume)}: ${describe(locate(snapshot, volume))}`);
  return [...lines, ...describeOtherClaims(found.value)];
}

/** Returns the reasons why a machine cannot copy its volume. `otherwise` is the way on without that. */
function lintCopy({ name, node, machine, state }: LocatedVolume, otherwise?: string): readonly AppError[] {
  const refuse = (reason: string, fix: string): readonly AppError[] => [
    appError("backup", `cannot copy ${name}: ${reason}`, { hint: otherwise ? `${fix}; ${otherwise}` : fix }),
  ];
  if (machine === undefined)
    return refuse(`its machine ${node} is not available`, `check that it is in service with \`cctl status ${node}\``);
  if (!backsUpVolumes(machine))
    return refuse(`${node} does not back up volumes yet`, "first apply the backup settings on their own");
  if (state?.isExcluded === true) return refuse("it is in backup.volumes.exclude", "first take it out of that list");
  return state === undefined ? refuse(`its directory is missing`, `see \`cctl volume list ${node}\``) : [];
}

function planCopy(snapshot: ApplicationSnapshot, facts: ApplicationFacts, found: ApplicationAnswer): PlanParts {
  const { from, to = REMOVED, isChanging } = facts;
  if (!isChanging || from === undefined) return {};
  const all = found.volumes.map((volume) => locate(snapshot, volume));
  const findExemption = ({ machine, state }: LocatedVolume): string | undefined => {
    if (state?.isExcluded === true) return "no copy, because it is excluded from backups";
    const isBackedUp = machine === undefined || backsUpVolumes(machine) || snapshot.request.copies === "all";
    return isBackedUp ? undefined : NOT_BACKED_UP;
  };
  const wanted = all.filter((volume) => findExemption(volume) === undefined);
  const describe = (volume: LocatedVolume): string =>
    `${formatPlace(volume)}: ${findExemption(volume) ?? "copied first"}`;
  return {
    notes: [...all.map(describe), ...describeOtherClaims(found)],
    problems: wanted.flatMap((volume) => lintCopy(volume, WITHOUT_COPY_HINT)),
    volumes: wanted.filter(isReachable),
    ...(wanted.length > 0 && { change: { from, to, copies: [], workloads: found.workloads } }),
  };
}

function planRollback(snapshot: ApplicationSnapshot, facts: ApplicationFacts, found: ApplicationAnswer): PlanParts {
  const { name, from, to } = facts;
  if (from === undefined || to === undefined) {
    const hint = "pass the name of an add-on or a manifest stack that is both installed and in the file";
    return { problems: [appError("usage", `invalid --rollback-data '${name}'`, { hint })] };
  }
  const changes = listChanges(snapshot, name);
  const [last] = changes;
  // A second run of the same command must not discard what has been written since the first.
  if (last?.rollback?.stage === "finished" && isSameRollback(last, changes, to))
    return withNote(planCopy(snapshot, facts, found), "it has already been rolled back, so no data is restored");
  const [undone, earlier] = selectChangesFrom(changes, to);
  if (undone === undefined) return { problems: [noCopiesError(name, changes)] };
  const rollback = { copies: undone.copies, workloads: undone.workloads, stage: "stopping" } as const;
  const change = { from, to, copies: [], workloads: found.workloads, rollback };
  const parts = planRestores(snapshot, found, { change, isContinued: false });
  const between = earlier && changes.slice(changes.indexOf(undone), changes.indexOf(earlier));
  if (earlier === undefined || between?.some((each) => each.rollback?.stage === "finished") === true) return parts;
  // An earlier attempt at the upgrade may have damaged the data before its newest copies were made.
  const caution = `these settings also have copies from ${formatEarliest(earlier.copies)}; if the data was damaged since then, restore those with \`cctl volume restore --snapshot ID --stop-pods\``;
  return { ...parts, notes: [...(parts.notes ?? []), caution] };
}

const withNote = (parts: PlanParts, note: string): PlanParts => ({ ...parts, notes: [note, ...(parts.notes ?? [])] });

const formatEarliest = (copies: readonly RecordedCopy[]): string =>
  formatTimestamp(Math.min(...copies.map(({ at }) => Date.parse(at))));

function noCopiesError(name: string, changes: readonly ApplicationChange[]): AppError {
  const details = changes.flatMap(({ from, copies }) =>
    copies.length === 0 ? [] : `found: ${from.version ?? "earlier settings"}, copied at ${formatEarliest(copies)}`,
  );
  const first = details.length > 0 ? "put the earlier settings into the file; " : "";
  const other = "to restore another copy, use `cctl volume snapshots` and `cctl volume restore --stop-pods`";
  return appError("no-backup", `no copies were made before a change of ${name} from the settings in the file`, {
    details,
    hint: `${first}${other}`,
  });
}

function planRestores(
  snapshot: ApplicationSnapshot,
  found: ApplicationAnswer,
  { change, isContinued }: Omit<PlannedRollback, "restores">,
): PlanParts {
  const { copies, stage } = change.rollback;
  const current = found.volumes.map((volume) => locate(snapshot, volume));
  if (stage === "applying") {
    const rollback = { change, isContinued, restores: [] };
    return { notes: ["it has been restored; the rollback continues"], volumes: current.filter(canBeCopied), rollback };
  }
  // A claim that the newer version has dropped still has its directory, and binds to it again.
  const findTarget = (copy: RecordedCopy): LocatedVolume =>
    current.find(({ name }) => name === copy.name) ?? locate(snapshot, copy);
  const restores: PlannedRestore[] = [];
  const [notes, problems]: [string[], AppError[]] = [[], []];
  for (const copy of copies) {
    const [volume, { snapshot: id }] = [findTarget(copy), copy];
    const isDeleted = isReachable(volume) && volume.state === undefined && !current.includes(volume);
    if (id === undefined) notes.push(`${formatPlace(volume)}: left as it is, because it had no files to copy`);
    else if (isDeleted && stage === "stopping")
      notes.push(
        `${formatPlace(volume)}: NOT RESTORED, because it was deleted; its copy is ${formatSnapshotId({ id })}`,
      );
    else {
      notes.push(`${formatPlace(volume)}: REPLACED with snapshot ${formatSnapshotId({ id })}`);
      // Once the current data has been copied, a restore may be what has moved the directory aside.
      if (stage === "stopping" || !isReachable(volume)) problems.push(...lintCopy(volume));
      if (isReachable(volume)) restores.push({ volume, copy: { ...copy, snapshot: id } });
    }
  }
  const untouched = current.filter(({ name }) => copies.every((copy) => copy.name !== name));
  const saved = [...restores.map(({ volume }) => volume), ...untouched.filter(canBeCopied)];
  return {
    notes: [
      ...notes,
      ...untouched.map((volume) => `${formatPlace(volume)}: left as it is, because it has no copy from that time`),
      ...describeOtherClaims(found),
      `changes since ${formatEarliest(copies)} are lost; the current data ${stage === "stopping" ? "is copied first" : "has been copied"}`,
    ],
    problems,
    volumes: saved,
    rollback: { change, isContinued, restores },
  };
}

const canBeCopied = (volume: LocatedVolume): volume is ReachableVolume => lintCopy(volume).length === 0;
