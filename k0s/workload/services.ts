/**
 * Finds Services that have lost their pods although those are ready, as after a typo in a selector. A Service that has
 * never selected a workload is no fault, because charts ship many for components that a cluster may not have.
 */
import { getValueAtPath } from "../../config/path.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { labelsAt, listAt, textAt } from "./fields.ts";
import { readHealthLabel } from "./parse.ts";
import { listAllPages } from "./snapshot.ts";
import { selectRequired } from "./survey.ts";
import type { ListedWorkload } from "./watched.ts";

/** The `id` of the workload that each Service has last selected, by the Service's `NAMESPACE/NAME`. */
export type ServedWorkloads = Readonly<Record<string, string>>;

export interface DisconnectedService {
  readonly namespace: string;
  readonly name: string;
  /** The `id` of the workload that the Service selected before. */
  readonly workload: string;
}

interface ServiceSurvey {
  readonly served: ServedWorkloads;
  readonly disconnected: readonly DisconnectedService[];
}

const parseService = (service: unknown) => ({
  namespace: textAt(service, "metadata", "namespace") ?? "",
  name: textAt(service, "metadata", "name") ?? "",
  selector: getValueAtPath(service, ["spec", "type"]) === "ExternalName" ? [] : labelsAt(service, "spec", "selector"),
  isExcluded: readHealthLabel(service) === "exclude",
});

/** A selector may also name a label that an operator puts on the pods, so only the endpoints are proof. */
async function hasEndpoints(host: Host, namespace: string, name: string): Promise<Result<boolean, AppError>> {
  const path = `/apis/discovery.k8s.io/v1/namespaces/${namespace}/endpointslices`;
  const labelSelector = `kubernetes.io/service-name=${name}`;
  const counts = await listAllPages(host, path, (slice) => listAt(slice, "endpoints").length, { labelSelector });
  return counts.ok ? ok(counts.value.some((count) => count > 0)) : counts;
}

export async function surveyServices(
  host: Host,
  workloads: readonly ListedWorkload[],
  before: ServedWorkloads,
): Promise<Result<ServiceSurvey, AppError>> {
  const services = await listAllPages(host, "/api/v1/services", parseService);
  if (!services.ok) return services;
  const byNamespace = Map.groupBy(workloads, ({ namespace }) => namespace);
  const served: Record<string, string> = {};
  const disconnected: DisconnectedService[] = [];
  for (const { namespace, name, selector, isExcluded } of services.value) {
    if (selector.length === 0 || isExcluded) continue;
    const neighbors = byNamespace.get(namespace) ?? [];
    const selected = neighbors.find(({ status }) => selector.every((label) => status?.podLabels.includes(label)));
    const workload = selected ?? neighbors.find(({ id }) => id === before[`${namespace}/${name}`]);
    if (workload === undefined) continue;
    served[`${namespace}/${name}`] = workload.id;
    if (selected !== undefined || (workload.status?.ready ?? 0) === 0) continue;
    const watched = await selectRequired(host, [workload]);
    if (!watched.ok) return watched;
    const isConnected = watched.value.length === 0 ? ok(true) : await hasEndpoints(host, namespace, name);
    if (!isConnected.ok) return isConnected;
    if (!isConnected.value) disconnected.push({ namespace, name, workload: workload.id });
  }
  return ok({ served, disconnected });
}
