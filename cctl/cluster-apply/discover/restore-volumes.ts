/** Finds the volume data that a machine gets when it joins in another's place. */
import type { ClusterVolumesAnswer } from "../../../api/volume-restore.ts";
import { listReferencedSecretFiles } from "../../../config/secret-files.ts";
import type { AppError } from "../../../lib/core/app-error.ts";
import { type Result, ok } from "../../../lib/core/result.ts";
import { sendWithPasswords } from "../../actions/volume-restore.ts";
import { runsControlPlane } from "../../engine/model.ts";
import { callAnyController } from "../../engine/quorum.ts";
import { mapConcurrently } from "../../nodes/many-nodes.ts";
import { type ClusterSnapshot, type PlannedMachine, isNamedIn, problemFromError } from "../model.ts";
import type { ApplySession } from "../session.ts";

const mayRestore = (one: PlannedMachine): boolean =>
  one.action === "set-up" && one.problems.length === 0 && one.document.backup?.volumes !== undefined;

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
