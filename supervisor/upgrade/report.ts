/** Builds the status of a node's running, staged, previous and failed releases. */
import { otherSlot } from "../../boot/bootenv.ts";
import type { UpgradeAnswer } from "../../api/upgrade.ts";
import type { NodeStateStore } from "../../state/open.ts";
import { toReleaseSummary } from "./plan.ts";
import { readSlotReleases, readTrialRecord, type ReleaseInSlot, type UpgradeSnapshotRef } from "./records.ts";

const toIsoTime = (ms: number): string => new Date(ms).toISOString();
const toSavedFile = ({ path, atMs, version }: UpgradeSnapshotRef) => ({ path, at: toIsoTime(atMs), version });

export function readUpgradeStatus(state: NodeStateStore, booted: ReleaseInSlot): UpgradeAnswer {
  const { good, slots, isStaged, failed, snapshots, backup } = readSlotReleases(state, booted);
  const trial = readTrialRecord(state);
  const [kept, other] = [slots[good], slots[otherSlot(good)]];
  const runningOperation = state.operations.running();
  const isOnTrial = trial?.to.slot === booted.slot && trial.askedIn !== state.bootId;
  const isFromMenu = booted.slot !== good && !isOnTrial;
  return {
    running: toReleaseSummary(isOnTrial ? trial.from.release : booted.release),
    ...(isFromMenu && kept !== undefined && { kept: toReleaseSummary(kept) }),
    ...(trial !== undefined && { target: { ...toReleaseSummary(trial.to.release), state: "trial" } }),
    ...(trial === undefined &&
      !isFromMenu &&
      other !== undefined &&
      (isStaged ? { target: { ...toReleaseSummary(other), state: "staged" } } : { previous: toReleaseSummary(other) })),
    failed: failed.map(({ release, atMs, reason }) => ({ ...toReleaseSummary(release), at: toIsoTime(atMs), reason })),
    snapshots: snapshots.map(toSavedFile),
    ...(backup !== undefined && { backup: toSavedFile(backup) }),
    ...((runningOperation?.kind === "stage" || runningOperation?.kind === "upgrade") && {
      operation: {
        id: runningOperation.id,
        kind: runningOperation.kind,
        ...(runningOperation.message !== undefined && { message: runningOperation.message }),
      },
    }),
  };
}
