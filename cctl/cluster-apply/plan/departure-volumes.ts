/** Decides and describes what happens to the volumes of a machine that leaves the cluster. */
import { selectMachinePreferences } from "../../../api/restore-conflict.ts";
import type { BackedUpVolume, ErasedVolume } from "../../../api/volume-backup.ts";
import type { VolumeDataMode } from "../../../api/volume-restore.ts";
import { describeErasure, listVolumesErasedByReset, planErasure } from "../../erasure/plan.ts";
import { type ClusterSnapshot, type Departure, problemFromError } from "../model.ts";

type Snapshot = Pick<ClusterSnapshot, "departures" | "machines" | "request">;

/**
 * The volumes of a machine that still responds are newer than their copies, which its successor would get. Their last
 * copy is therefore an ordinary one, which a restore takes by default, and `--no-backup` only lets it fail.
 */
function planLastCopy({ machines, request }: Snapshot, one: Departure, mode: VolumeDataMode): Departure["lastCopy"] {
  const backup = one.status?.volumeBackup;
  if (one.flag !== "replace" || backup?.schedule === undefined || mode === "none") return undefined;
  const prefer = selectMachinePreferences(one.name, request.prefer);
  const successor = machines.find(({ machine }) => machine.name.toLowerCase() === one.name);
  const conflicts = successor?.volumeRestore?.plan.conflicts ?? [];
  // A choice that settles a conflict on the successor says nothing against this machine's data.
  const isSkipped = ({ name }: BackedUpVolume): boolean =>
    prefer[name] === "backup" && conflicts.every(({ subject }) => subject !== name);
  const isFutile = ({ path }: BackedUpVolume): boolean =>
    listErasedVolumes(one).some((erased) => erased.path === path && erased.obstacle !== undefined);
  const all = backup.volumes.filter((each) => each.isExcluded !== true && !isFutile(each));
  return { volumes: all.filter((each) => !isSkipped(each)), skipped: all.filter(isSkipped) };
}

function listErasedVolumes({ reset, status }: Departure): readonly ErasedVolume[] {
  if (reset === undefined) return [];
  const erased = listVolumesErasedByReset(reset.plan);
  if (reset.plan.erasedVolumes !== undefined || status?.volumeBackup?.repository?.startsWith("/") !== true)
    return erased;
  const obstacle = "its copies are on the same machine, whose release cannot tell whether they are erased too";
  return erased.map((volume) => ({ ...volume, obstacle }));
}

const isHandedOver = ({ lastCopy }: Pick<Departure, "lastCopy">, { path }: ErasedVolume): boolean =>
  lastCopy?.volumes.some((each) => each.path === path) === true;

/** Plans the copies that precede each reset. A machine that is down is not reset, so it needs none. */
export function addVolumeCopies(snapshot: Snapshot, mode: VolumeDataMode): readonly Departure[] {
  return snapshot.departures.map((one) => {
    const { label, client, status, reset } = one;
    if (reset === undefined || client === undefined) return one;
    const lastCopy = planLastCopy(snapshot, one, mode);
    const holder = { label, client, backup: status?.volumeBackup };
    const atRisk = listErasedVolumes(one).filter((volume) => !isHandedOver({ lastCopy }, volume));
    const erasure = planErasure(
      atRisk.map((volume) => ({ ...volume, holder })),
      snapshot.request.skipsBackup === true,
    );
    const problems = erasure.error ? [...one.problems, problemFromError(erasure.error)] : one.problems;
    return { ...one, lastCopy, erasure, problems };
  });
}

/** Returns the clauses of the plan's question that name the volumes which its resets erase. */
export function describeErasedVolumes({ departures, request }: Snapshot): readonly string[] {
  const handedOver = departures.flatMap((one) => listErasedVolumes(one).filter((each) => isHandedOver(one, each)));
  const copies = departures.flatMap(({ erasure }) => erasure?.copies ?? []);
  const uncopied = departures.flatMap(({ erasure }) => erasure?.uncopied ?? []);
  if (request.skipsBackup !== true || handedOver.length === 0) return describeErasure({ copies, uncopied }, handedOver);
  const names = handedOver.map(({ name }) => name).join(", ");
  return [`erase ${names} EVEN IF THE COPY FAILS`, ...describeErasure({ copies, uncopied })];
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
