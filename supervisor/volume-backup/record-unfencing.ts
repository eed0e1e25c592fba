/** Tells the destination that this machine has taken its volumes back, before it writes to them again. */
import { computeClusterId } from "../../lib/archive/cluster-id.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import type { NodeStateStore } from "../../state/open.ts";
import { readClusterCa } from "../node/identity/cluster-ca.ts";
import { openVolumeDestination } from "./destination.ts";
import type { RepositoryDependencies } from "./model.ts";
import { readRepositoryIdentity } from "./records.ts";
import { planVolumeTask } from "./run-task.ts";
import { updateSuccession } from "./takeovers.ts";

/** Does nothing for a machine that has never copied its volumes, since no restore has taken them over. */
export async function recordUnfencing(
  ports: RepositoryDependencies & { readonly state: NodeStateStore },
): Promise<Result<unknown, AppError>> {
  const [plan, identity] = [planVolumeTask(ports.state), readRepositoryIdentity(ports.state)];
  if (!plan.ok || identity?.machineId !== plan.value.baseline.machineId) return ok(undefined);
  const { document } = plan.value;
  const destination = await openVolumeDestination(ports, document);
  if (!destination.ok) return destination;
  const authority = await readClusterCa(ports.host, document.role);
  const own = { name: identity.name, destination: destination.value };
  return updateSuccession({ ...ports, ...plan.value }, own, authority ? computeClusterId(authority) : undefined);
}
