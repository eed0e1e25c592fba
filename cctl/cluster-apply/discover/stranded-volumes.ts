/** Finds the volumes that stay on a machine which leaves the cluster. */
import type { ClusterVolumesAnswer } from "../../../api/volume-restore.ts";
import { formatClaimName, parseVolumeDirectory } from "../../../k0s/volumes/model.ts";
import { findVolumeCopies } from "../../actions/find-volume-copies.ts";
import { callAnyController } from "../../engine/quorum.ts";
import type { StrandedVolume } from "../../output/stranded-volumes.ts";
import { listStayingControllers } from "../plan/lint.ts";
import type { Departure, PlannedMachine } from "../model.ts";
import type { ApplySession } from "../session.ts";

/** `inCluster` is undefined if no controller has listed the volumes. */
function listStrandedVolumes(
  { name: machine, status, volumeClaims = [] }: Departure,
  inCluster: ClusterVolumesAnswer["volumes"] | undefined,
): readonly StrandedVolume[] {
  const node = machine.toLowerCase();
  const isLocal = status?.volumeBackup?.repository?.startsWith("/") === true;
  const bound = inCluster?.filter((volume) => volume.node === node);
  const onDisk = status?.volumeBackup?.volumes ?? [];
  const reported = onDisk.map(({ name, path, good }): StrandedVolume => {
    const volume = bound?.find((each) => each.path === path);
    const isUnused = name.startsWith("/") || (bound !== undefined && volume === undefined);
    const copy = good && { at: good.at, ...(isLocal && { isOnSameMachine: true as const }) };
    return { name, node, path, copy: copy ?? "none", pods: isUnused ? [] : volume?.pods };
  });
  if (bound === undefined)
    return [...reported, ...volumeClaims.map((name) => ({ name, node, copy: "unknown" as const }))];
  const unreported = bound.flatMap(({ path, pods }): StrandedVolume | [] => {
    const volume = parseVolumeDirectory(path);
    if (volume === undefined || onDisk.some((each) => each.path === path)) return [];
    return { name: formatClaimName(volume), node, path, copy: "unknown", pods };
  });
  return [...reported, ...unreported];
}

/** Adds the volumes of each machine that is removed. The plan of a replacement has its own list. */
export async function addStrandedVolumes(
  { context, volumeData }: ApplySession,
  machines: readonly PlannedMachine[],
  departures: readonly Departure[],
): Promise<readonly Departure[]> {
  if (!departures.some(({ flag }) => flag === "remove")) return departures;
  const controllers = listStayingControllers({ machines });
  const listed =
    controllers.length > 0 && machines.some(({ document }) => document.volumes !== undefined)
      ? await callAnyController({ context, controllers }, (client) => client.get("/v1/volume-restore/claims"))
      : undefined;
  const inCluster = listed?.ok === true ? listed.value.json.volumes : undefined;
  const lookup = { controllers, readKey: volumeData.readKey };
  return Promise.all(
    departures.map(async (one) =>
      one.flag === "remove"
        ? { ...one, volumes: await findVolumeCopies(context, lookup, listStrandedVolumes(one, inCluster)) }
        : one,
    ),
  );
}
