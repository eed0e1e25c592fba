/** Decides and describes what happens to the volumes of a machine that leaves the cluster. */
import { selectMachinePreferences } from "../../../api/restore-conflict.ts";
import type { BackedUpVolume } from "../../../api/volume-backup.ts";
import type { VolumeDataMode } from "../../../api/volume-restore.ts";
import type { ClusterSnapshot, Departure } from "../model.ts";

/** The volumes of a machine that still responds are newer than their copies, which its successor would get. */
export function addLastCopies(
  { departures, machines, request }: Pick<ClusterSnapshot, "departures" | "machines" | "request">,
  mode: VolumeDataMode,
): readonly Departure[] {
  return departures.map((one) => {
    const backup = one.status?.volumeBackup;
    if (one.flag !== "replace" || one.reset === undefined || backup?.schedule === undefined || mode === "none")
      return one;
    const prefer = selectMachinePreferences(one.name, request.prefer);
    const successor = machines.find(({ machine }) => machine.name.toLowerCase() === one.name);
    const conflicts = successor?.volumeRestore?.plan.conflicts ?? [];
    // A choice that settles a conflict on the successor says nothing against this machine's data.
    const isSkipped = ({ name }: BackedUpVolume): boolean =>
      prefer[name] === "backup" && conflicts.every(({ subject }) => subject !== name);
    const all = backup.volumes.filter(({ isExcluded }) => isExcluded !== true);
    return { ...one, lastCopy: { volumes: all.filter((each) => !isSkipped(each)), skipped: all.filter(isSkipped) } };
  });
}

export const describeLastCopies = ({ lastCopy }: Departure, isDrained: boolean): readonly string[] => [
  ...(lastCopy?.volumes ?? []).map(
    ({ name }) =>
      `${name}: copied once more before the reset, ${isDrained ? "after the drain" : "while its pods may still write"}; a disk without its data gets that copy`,
  ),
  ...(lastCopy?.skipped ?? []).map(
    ({ name, good }) =>
      `${name}: NOT copied again, as --prefer says, so ${good ? `its changes since ${good.at} are` : "its data is"} not restored`,
  ),
];

/**
 * Describes the volumes of a machine that is not reset. The plan of a reset names the claims itself, and says whether
 * it erases their data.
 */
export const describeUnreachableVolumes = ({ flag, volumeClaims = [] }: Departure): readonly string[] =>
  volumeClaims.map(
    (claim) =>
      `the data of volume claim ${claim} is neither erased nor copied from its disk${
        flag === "remove" ? "" : "; on another disk, only a backup can bring it back"
      }`,
  );
