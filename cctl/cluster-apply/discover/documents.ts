/** Collects what the file leaves out, such as mesh keys and absent members, to render every machine's document. */
import type { AppError } from "../../../lib/core/app-error.ts";
import { type Result, collectResults, ok } from "../../../lib/core/result.ts";
import { findRunningMesh, renderClusterDocuments } from "../../documents/render.ts";
import { completeClusterRecipients } from "./recipients.ts";
import { mapConcurrently } from "../../nodes/many-nodes.ts";
import {
  type CheckedBackup,
  type ClusterSnapshot,
  type InspectedMachine,
  type RenderedMachine,
  isNamedIn,
  listSkippedControllers,
  listSkippedMachines,
  listUnlistedMembers,
} from "../model.ts";
import type { ApplySession } from "../session.ts";
import { readBackedUpSettings } from "../../../config/old-defaults.ts";

export async function renderDocuments(
  session: ApplySession,
  machines: readonly InspectedMachine[],
  { founder, members, departures }: Pick<ClusterSnapshot, "founder" | "members" | "departures">,
  backup?: CheckedBackup,
): Promise<Result<readonly RenderedMachine[], AppError>> {
  const { record, initialPins } = session;
  const [unlisted, skipped] = [listUnlistedMembers({ ...session, members }), listSkippedMachines(session)];
  const skippedControllers = listSkippedControllers({ ...session, members });
  const absent = unlisted.ok
    ? [...unlisted.value, ...skipped.map((machine) => ({ isController: skippedControllers.includes(machine) }))]
    : undefined;
  const keys = collectResults(await mapConcurrently(machines, (one) => readMeshPublicKey(session, one)));
  if (!keys.ok) return keys;
  // An earlier run may have removed a machine from the cluster, but not yet from its peers.
  const removed = Object.entries(record.get().machines).flatMap(([name, entry]) =>
    members.ok && isNamedIn(session.request.remove, { name }) ? entry : [],
  );
  const rendered = renderClusterDocuments(session, machines, {
    founder,
    absent,
    restored: backup && readBackedUpSettings(backup),
    meshKeys: keys.value,
    skipped: skipped.map(({ name, address = initialPins.get(name)?.address }) => ({ name, address })),
    leaving: [...departures.map(({ traces }) => traces), ...removed],
  });
  return rendered.ok ? completeClusterRecipients(session, rendered.value, backup?.document) : rendered;
}

/**
 * A new machine generates its key now, so that every document has all peers from the start. A node in service that has
 * no mesh has no key either, and refuses its plan.
 */
async function readMeshPublicKey(
  { cluster }: ApplySession,
  one: InspectedMachine,
): Promise<Result<string | undefined, AppError>> {
  const [{ mesh }, { status, client }] = [cluster, one];
  if (mesh === undefined || (!status.bootstrapped && status.setup === undefined)) return ok(undefined);
  if (status.bootstrapped) {
    if (findRunningMesh(cluster, one) === undefined) return ok(undefined);
    // The status omits an overlay that the node failed to inspect. Without the key, every peer would drop this node.
    const reported = status.overlay.find(({ name }) => name === mesh.interface)?.publicKey;
    if (reported !== undefined) return ok(reported);
  }
  const response = await client.post(`/v1/overlay/${encodeURIComponent(mesh.interface)}/key`, {});
  return response.ok ? ok(response.value.json.publicKey) : response;
}
