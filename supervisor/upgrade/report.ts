/** Builds the status of a node's running, staged, previous and failed releases. */
import { otherSlot } from "../../boot/bootenv.ts";
import type { UpgradeAnswer } from "../../api/upgrade.ts";
import type { State } from "../../state/open.ts";
import { answerOf } from "./plan.ts";
import { readReleases, readTrial, type Side, type Snapshot } from "./records.ts";

const toIsoTime = (ms: number): string => new Date(ms).toISOString();
const toSavedFile = ({ path, atMs, version }: Snapshot) => ({ path, at: toIsoTime(atMs), version });

export function reportUpgrade(state: State, booted: Side): UpgradeAnswer {
  const { good, slots, isStaged, failed, snapshots, backup } = readReleases(state, booted);
  const trial = readTrial(state);
  const [kept, other] = [slots[good], slots[otherSlot(good)]];
  const runningOperation = state.operations.running();
  const isOnTrial = trial?.to.slot === booted.slot && trial.askedIn !== state.bootId;
  const isFromMenu = booted.slot !== good && !isOnTrial;
  return {
    running: answerOf(isOnTrial ? trial.from.release : booted.release),
    ...(isFromMenu && kept !== undefined && { kept: answerOf(kept) }),
    ...(trial !== undefined && { target: { ...answerOf(trial.to.release), state: "trial" } }),
    ...(trial === undefined &&
      !isFromMenu &&
      other !== undefined &&
      (isStaged ? { target: { ...answerOf(other), state: "staged" } } : { previous: answerOf(other) })),
    failed: failed.map(({ release, atMs, reason }) => ({ ...answerOf(release), at: toIsoTime(atMs), reason })),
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
