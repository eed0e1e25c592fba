/** Checks a change of the `volumes` block against the volumes that exist, because an apply never moves data. */
import type { Document } from "../config/document.ts";
import { readClusterVolumes } from "../k0s/volumes/cluster-volumes.ts";
import { listLocalVolumes } from "../k0s/volumes/list.ts";
import { formatClaimName, volumesDirectory } from "../k0s/volumes/model.ts";
import { formatError } from "../lib/core/app-error.ts";
import type { Host } from "../lib/core/ports.ts";
import { type ApplyRefusal, applyRefusal } from "./service/model.ts";
import { formatNameList } from "../lib/core/name-list.ts";

const MAX_NAMED_CLAIMS = 10;

/**
 * Refuses to leave volumes behind in the old directory, where they would silently drop out of backups and reset plans.
 * A worker cannot query the cluster, so it checks its own directory.
 */
export async function checkVolumesChange(
  host: Host,
  running: Document,
  proposal: Document,
): Promise<ApplyRefusal | undefined> {
  const [old, next] = [volumesDirectory(running), volumesDirectory(proposal)];
  if (old === undefined || old === next) return undefined;
  const isWorker = running.role === "worker";
  const volumes = await (isWorker ? listLocalVolumes(host, running) : readClusterVolumes(host, old));
  if (!volumes.ok) return applyRefusal(503, volumes.error.code, `nothing was changed: ${formatError(volumes.error)}`);
  const claims = [...new Set(volumes.value.map(formatClaimName))].toSorted();
  if (claims.length === 0) return undefined;
  const change = next === undefined ? "remove the volumes block" : "change volumes.path";
  const leftovers = isWorker ? "directories that remain there" : "volumes that `kubectl get pv` still lists for them";
  const deletion = `delete the claims and any ${leftovers}`;
  const setup = running.backup?.volumes === undefined ? "apply backup.volumes with the old path, " : "";
  const steps =
    next === undefined
      ? `copy the data elsewhere and then ${deletion}`
      : `move the data through a backup: ${setup}stop the pods, run \`cctl volume backup\` for each node with a volume, check that every claim has a copy, ${deletion}, apply the new path, create the claims again on the same nodes, and run \`cctl volume restore\` with --snapshot for each`;
  return applyRefusal(
    409,
    "volumes",
    `cannot ${change} while ${old} holds the data of volume claims: ${formatNameList(claims, MAX_NAMED_CLAIMS)}; undo this change, or ${steps}; nothing was changed`,
  );
}
