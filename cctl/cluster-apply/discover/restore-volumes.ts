/** Gives a machine that joins in another's place the data of that machine's volumes and named directories. */
import type { ClusterVolumesAnswer } from "../../../api/volume-restore.ts";
import { listReferencedSecretFiles } from "../../../config/secret-files.ts";
import type { AppError } from "../../../lib/core/app-error.ts";
import { type Result, ok } from "../../../lib/core/result.ts";
import type { NodeClient } from "../../client/client.ts";
import { mapConcurrently } from "../../nodes/many-nodes.ts";
import { sendWithPasswords, unlockVolumesDuring } from "../../actions/volume-restore.ts";
import { listVolumeRestoreLines } from "../../output/volume-restore.ts";
import { runsControlPlane } from "../../engine/model.ts";
import { callAnyController } from "../../engine/quorum.ts";
import { type ClusterSnapshot, type PlannedMachine, isNamedIn, problemFromError } from "../model.ts";
import type { ApplySession } from "../session.ts";

const backsUpVolumes = ({ document }: PlannedMachine): boolean => document.backup?.volumes !== undefined;

const mayRestore = (one: PlannedMachine): boolean =>
  one.action === "set-up" && one.problems.length === 0 && backsUpVolumes(one);

/**
 * Plans a restore for each joining machine that `--replace` names or that volumes are bound to. The second condition
 * covers a predecessor that an earlier run or a restore of the cluster has already removed.
 */
export async function planVolumeRestores(
  session: ApplySession,
  { machines, members }: Pick<ClusterSnapshot, "machines" | "members">,
): Promise<readonly PlannedMachine[]> {
  const { context, cluster, request } = session;
  const controllers = machines.filter(runsControlPlane);
  if (controllers.length === 0 || !machines.some(mayRestore)) return machines;
  const listed = await callAnyController({ context, controllers }, (client) => client.get("/v1/volume-restore/claims"));
  const names = [...cluster.machines, ...(members.ok ? members.value : [])].map(({ name }) => name.toLowerCase());
  const clusterId = controllers.find(({ status }) => status.clusterID)?.status.clusterID;

  const plan = async (one: PlannedMachine, all: ClusterVolumesAnswer): Promise<Result<PlannedMachine, AppError>> => {
    const name = one.machine.name.toLowerCase();
    const volumes = all.volumes.flatMap(({ node, path }) => (node === name ? path : []));
    if (volumes.length === 0 && !isNamedIn(request.replace, one.machine)) return ok(one);
    const otherNodes = [...new Set(names)].filter((other) => other !== name);
    const scope = { cluster: one.document.cluster.name, clusterId, nodes: [name], otherNodes, volumes };
    const needed = listReferencedSecretFiles(one.document, (field) => /^(?:backup|proxy)\./.test(field));
    const secrets = Object.fromEntries(
      Object.entries(one.secrets).filter(([key]) => needed.some((file) => file.name === key)),
    );
    const { mode } = session.volumeData;
    const planned = await sendWithPasswords(context, session.volumeData, (passwords) =>
      one.client.post("/v1/volume-restore/plan", { scope, mode, passwords, document: one.text, secrets }),
    );
    if (!planned.ok) return planned;
    const { json, passwords } = planned.value;
    return ok({ ...one, volumeRestore: { plan: json, body: { scope, mode, passwords } } });
  };
  return mapConcurrently(machines, async (one) => {
    if (!mayRestore(one)) return one;
    const planned = listed.ok ? await plan(one, listed.value.json) : listed;
    return planned.ok ? planned.value : { ...one, problems: [problemFromError(planned.error)] };
  });
}

/** Comes before the machine's document, which starts its first boot. */
export const prepareVolumeRestore = async ({
  client,
  volumeRestore,
}: PlannedMachine): Promise<Result<unknown, AppError>> =>
  volumeRestore === undefined ? ok(undefined) : client.post("/v1/volume-restore/prepare", volumeRestore.body);

/** Follows a first boot, unlocks the copies for it, and reports what it has restored. An earlier run may have planned that. */
export async function followWithVolumeRestore(
  { context, volumeData, report }: ApplySession,
  locate: () => PlannedMachine,
  follow: () => Promise<Result<NodeClient, AppError>>,
): Promise<Result<NodeClient, AppError>> {
  if (!backsUpVolumes(locate())) return follow();
  const followed = await unlockVolumesDuring(context, volumeData, () => locate().client, follow);
  if (!followed.ok) return followed;
  const status = await followed.value.get("/v1/volume-restore");
  const { name } = followed.value;
  const lines = status.ok
    ? listVolumeRestoreLines(status.value.json, name, "done")
    : [`failed to read which volumes were restored; see cctl events ${name}`];
  for (const line of lines) report(locate().machine.name, line);
  return followed;
}
