/** Collects where the sources of a restore or a replacement disagree, and refuses the plan until the operator chooses. */
import { requireChoices } from "../../../api/messages/restore-conflict.ts";
import {
  type RestoreConflict,
  qualifyConflict,
  resolveConflict,
  selectMachinePreferences,
} from "../../../api/restore-conflict.ts";
import type { Finding } from "../../../lib/core/finding.ts";
import { type ClusterSnapshot, type PlannedMachine, problemFromError } from "../model.ts";

type Snapshot = Pick<ClusterSnapshot, "machines" | "founder" | "restore" | "request">;

export function listMachineConflicts(
  { founder, restore, request }: Snapshot,
  { machine: { name }, volumeRestore }: PlannedMachine,
): readonly RestoreConflict[] {
  const ofBackup = name === founder && restore?.preview.ok === true ? restore.preview.value.conflicts : undefined;
  const preferences = selectMachinePreferences(name, request.prefer);
  return [...(ofBackup ?? []), ...(volumeRestore?.plan.conflicts ?? [])].map((conflict) =>
    qualifyConflict(name, resolveConflict(conflict, preferences)),
  );
}

export const listConflicts = (snapshot: Snapshot): readonly RestoreConflict[] =>
  snapshot.machines.flatMap((one) => listMachineConflicts(snapshot, one));

export function lintConflicts(snapshot: Snapshot): readonly Finding[] {
  const chosen = requireChoices(listConflicts(snapshot), { isShown: true });
  return chosen.ok ? [] : [problemFromError(chosen.error)];
}
