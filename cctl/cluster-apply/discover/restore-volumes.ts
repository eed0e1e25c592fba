/** Finds the volume data that a machine gets when it joins in another's place. */
import { selectMachinePreferences, toPreferField } from "../../../api/restore-conflict.ts";
import { selectRestoreScope } from "../../../api/restore-scope.ts";
import type { VolumeRestoreScope } from "../../../api/volume-restore.ts";
import { ok } from "../../../lib/core/result.ts";
import { sendWithPasswords, toConfirmedFields } from "../../actions/volume-restore.ts";
import { type Known, runsControlPlane } from "../../engine/model.ts";
import { callAnyController } from "../../engine/quorum.ts";
import { mapConcurrently } from "../../nodes/many-nodes.ts";
import {
  type CheckedBackup,
  type ClusterSnapshot,
  type PlannedMachine,
  isNamedIn,
  problemFromError,
} from "../model.ts";
import type { ApplySession } from "../session.ts";
import { selectDestinationSecrets } from "./stored-backups.ts";

const mayRestore = (one: PlannedMachine): boolean =>
  one.action === "set-up" && one.problems.length === 0 && one.document.backup?.volumes !== undefined;

type FindScope = (one: PlannedMachine) => Known<VolumeRestoreScope | undefined>;

export async function planVolumeRestores(
  session: ApplySession,
  snapshot: Pick<ClusterSnapshot, "machines" | "members" | "founder" | "restore">,
): Promise<readonly PlannedMachine[]> {
  const { machines, restore, founder } = snapshot;
  if (!machines.some(mayRestore)) return machines;
  const findScope = restore
    ? takeScopesFromBackup(session, restore.backup, founder)
    : await readScopesFromCluster(session, snapshot);
  return mapConcurrently(machines, async (one) => {
    const scope = mayRestore(one) ? findScope(one) : ok(undefined);
    const planned = scope.ok ? await planVolumeRestore(session, one, scope.value) : scope;
    return planned.ok ? planned.value : { ...one, problems: [problemFromError(planned.error)] };
  });
}

/** The founder also takes over from the machine that made the backup, if the file no longer has that name. */
function takeScopesFromBackup(
  { cluster }: ApplySession,
  { manifest }: CheckedBackup,
  founder: string | undefined,
): FindScope {
  const isOriginListed = cluster.machines.some(({ name }) => name.toLowerCase() === manifest.hostname.toLowerCase());
  return ({ machine: { name } }) =>
    ok(selectRestoreScope(manifest, name, name === founder && !isOriginListed ? undefined : []));
}

/**
 * A joining machine gets volumes if `--replace` names it, or if some are bound to its name. The second condition covers a
 * predecessor that an earlier run or a restore of the cluster has already removed.
 */
async function readScopesFromCluster(
  { context, cluster, request }: ApplySession,
  { machines, members }: Pick<ClusterSnapshot, "machines" | "members">,
): Promise<FindScope> {
  const controllers = machines.filter(runsControlPlane);
  if (controllers.length === 0) return () => ok(undefined);
  const listed = await callAnyController({ context, controllers }, (client) => client.get("/v1/volume-restore/claims"));
  const names = [...cluster.machines, ...(members.ok ? members.value : [])].map(({ name }) => name.toLowerCase());
  const clusterId = controllers.find(({ status }) => status.clusterID)?.status.clusterID;
  return ({ machine, document }) => {
    if (!listed.ok) return listed;
    const name = machine.name.toLowerCase();
    const volumes = listed.value.json.volumes.flatMap(({ node, path }) => (node === name ? path : []));
    if (volumes.length === 0 && !isNamedIn(request.replace, machine)) return ok(undefined);
    const otherNodes = [...new Set(names)].filter((other) => other !== name);
    return ok({ cluster: document.cluster.name, clusterId, nodes: [name], otherNodes, volumes });
  };
}

async function planVolumeRestore(
  { context, volumeData, request }: ApplySession,
  one: PlannedMachine,
  scope: VolumeRestoreScope | undefined,
): Promise<Known<PlannedMachine>> {
  if (scope === undefined) return ok(one);
  const secrets = selectDestinationSecrets(one.document, one.secrets);
  const prefer = selectMachinePreferences(one.machine.name, request.prefer);
  const body = { scope, mode: volumeData.mode, ...toPreferField(prefer) };
  const planned = await sendWithPasswords(context, volumeData, (passwords) =>
    one.client.post("/v1/volume-restore/plan", { ...body, passwords, document: one.text, secrets }),
  );
  if (!planned.ok) return planned;
  const { json, passwords } = planned.value;
  return ok({
    ...one,
    volumeRestore: { plan: json, body: { ...body, ...toConfirmedFields(json, prefer), passwords } },
  });
}
