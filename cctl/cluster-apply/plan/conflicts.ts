/** Collects where the sources of a restore or a replacement disagree, and refuses the plan until the operator chooses. */
import { requireChoices } from "../../../api/messages/restore-conflict.ts";
import {
  type RestoreConflict,
  type RestorePreferences,
  qualifyConflict,
  resolveConflict,
  selectMachinePreferences,
  withShownChoices,
} from "../../../api/restore-conflict.ts";
import type { AppError } from "../../../lib/core/app-error.ts";
import type { Finding } from "../../../lib/core/finding.ts";
import type { Result } from "../../../lib/core/result.ts";
import { checkPreferredSubjects } from "../../cli/prefer-subjects.ts";
import { type ClusterSnapshot, type PlannedMachine, problemFromError } from "../model.ts";
import { DATASTORE_SUBJECT, isDatastoreOnDataDisk } from "../../../api/datastore-disk.ts";
import type { ApplyBody } from "../../../api/wire.ts";

type Snapshot = Pick<ClusterSnapshot, "machines" | "founder" | "restore" | "request" | "expectedCluster">;

/**
 * Only the plan of a restore reads the datastore itself. Otherwise the last attempt's report stands in, unless the
 * document has changed, or the operator has chosen a side whose obstacle may be gone by now.
 */
function listReportedConflicts({ status, current, text }: PlannedMachine, preferences: RestorePreferences) {
  return (current?.text === text ? (status.setup?.conflicts ?? []) : []).filter(
    ({ subject, sides }) =>
      subject === DATASTORE_SUBJECT && !sides.some(({ id, instead }) => id === preferences[subject] && instead),
  );
}

function resolveMachineConflicts(
  { founder, restore, request }: Snapshot,
  one: PlannedMachine,
): readonly RestoreConflict[] {
  const { name } = one.machine;
  const ofBackup = name === founder && restore?.preview.ok === true ? restore.preview.value.conflicts : undefined;
  const preferences = selectMachinePreferences(name, request.prefer);
  const reported = name === founder && restore !== undefined ? [] : listReportedConflicts(one, preferences);
  return [...(ofBackup ?? []), ...reported, ...(one.volumeRestore?.plan.conflicts ?? [])].map((conflict) =>
    resolveConflict(conflict, preferences),
  );
}

export const listMachineConflicts = (snapshot: Snapshot, one: PlannedMachine): readonly RestoreConflict[] =>
  resolveMachineConflicts(snapshot, one).map((conflict) => qualifyConflict(one.machine.name, conflict));

/** Returns the fields that tell a first boot what to do with a datastore on a reused disk. */
export function toDatastoreFields(
  snapshot: Snapshot,
  one: PlannedMachine,
): Pick<ApplyBody, "prefer" | "expectedCluster"> {
  const { founder, request, expectedCluster } = snapshot;
  const preferences = selectMachinePreferences(one.machine.name, request.prefer);
  const side = withShownChoices(preferences, resolveMachineConflicts(snapshot, one))[DATASTORE_SUBJECT];
  return {
    ...(side !== undefined && isDatastoreOnDataDisk(one.document) && { prefer: { [DATASTORE_SUBJECT]: side } }),
    ...(one.machine.name === founder && expectedCluster && { expectedCluster }),
  };
}

export const listConflicts = (snapshot: Snapshot): readonly RestoreConflict[] =>
  snapshot.machines.flatMap((one) => listMachineConflicts(snapshot, one));

export function lintConflicts(snapshot: Snapshot): readonly Finding[] {
  const chosen = requireChoices(listConflicts(snapshot), { isShown: true });
  return chosen.ok ? [] : [problemFromError(chosen.error)];
}

/** Lists, as `MACHINE:SUBJECT`, all that the operator may choose a side for, whether or not it has a conflict now. */
const listSubjects = (snapshot: ClusterSnapshot): readonly string[] => [
  ...listConflicts(snapshot).map(({ subject }) => subject),
  ...snapshot.machines.flatMap(({ label, volumeRestore }) =>
    [DATASTORE_SUBJECT, ...(volumeRestore?.plan.items ?? []).map(({ name }) => name)].map(
      (subject) => `${label.toLowerCase()}:${subject}`,
    ),
  ),
  ...[...snapshot.machines, ...snapshot.departures].flatMap(({ label, status }) =>
    (status?.volumeBackup?.volumes ?? []).map(({ name }) => `${label.toLowerCase()}:${name}`),
  ),
];

/** `earlier` are the plans that this run has already executed, which may have used a choice. */
export const checkPreferences = (
  snapshot: ClusterSnapshot,
  earlier: readonly ClusterSnapshot[],
): Result<readonly string[], AppError> =>
  checkPreferredSubjects(
    snapshot.request.prefer ?? {},
    listConflicts(snapshot),
    [...earlier, snapshot].flatMap(listSubjects),
    // Only a restore onto blank machines is sure to show all its subjects in one plan.
    {
      mayBeUsedElsewhere: snapshot.restore === undefined || snapshot.machines.some(({ action }) => action !== "set-up"),
    },
  );
