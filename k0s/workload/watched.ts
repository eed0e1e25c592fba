/** Lists the workloads of a cluster, and says which of them k0s or the document declares. */
import type { AppError } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import type { HelmRelease } from "../charts/parse.ts";
import { readConfiguredCharts } from "../charts/query.ts";
import { K0S_CONFIG_PATH } from "../paths.ts";
import { createStackWorkloadReader, K0S_STACKS, readReleaseWorkloads } from "./declared.ts";
import { STACK_LABEL, type WorkloadOrigin } from "./model.ts";
import { CONTROLLER_KINDS, parseWorkloadStatus, type WorkloadIdentity, type WorkloadStatus } from "./parse.ts";
import { listAllPages } from "./snapshot.ts";

export interface ListedWorkload extends WorkloadIdentity {
  /** Undefined if neither k0s nor the document declares the workload. */
  readonly origin: WorkloadOrigin | undefined;
  /** Undefined if the cluster lacks the workload. */
  readonly status: WorkloadStatus | undefined;
}

async function listStatuses(host: Host, hasBarePods: boolean): Promise<Result<readonly WorkloadStatus[], AppError>> {
  const lists: WorkloadStatus[][] = [];
  for (const kind of [...CONTROLLER_KINDS, ...(hasBarePods ? (["Pod"] as const) : [])]) {
    const path = kind === "Pod" ? "/api/v1/pods" : `/apis/apps/v1/${kind.toLowerCase()}s`;
    const selectors = kind === "Pod" ? { labelSelector: STACK_LABEL } : {};
    const listed = await listAllPages(host, path, (each) => parseWorkloadStatus(kind, each), selectors);
    if (!listed.ok) return listed;
    lists.push(listed.value);
  }
  return ok(lists.flat());
}

/** Creates a reader of the add-ons' workloads. It reads a release again only after its workloads or k0s.yaml change. */
function createAddonWorkloadReader(host: Host) {
  let configured: { readonly modifiedMs: number | undefined; readonly releases: readonly HelmRelease[] } | undefined;
  const cache = new Map<string, { readonly liveIds: string; readonly workloads: readonly WorkloadIdentity[] }>();
  return async (statuses: readonly WorkloadStatus[]): Promise<Result<readonly WorkloadIdentity[], AppError>> => {
    const stat = await host.files.stat(K0S_CONFIG_PATH);
    const modifiedMs = stat.ok ? stat.value?.mtimeMs : undefined;
    if (configured === undefined || configured.modifiedMs !== modifiedMs) {
      configured = { modifiedMs, releases: [...(await readConfiguredCharts(host)).values()].map((one) => one.release) };
      cache.clear();
    }
    const found: WorkloadIdentity[] = [];
    for (const { namespace, name } of configured.releases) {
      const live = statuses.filter(({ release }) => release === `${namespace}/${name}`);
      const liveIds = live.map(({ id }) => id).join();
      if (cache.get(name)?.liveIds !== liveIds) {
        cache.delete(name);
        const workloads = await readReleaseWorkloads(host, namespace, name);
        if (!workloads.ok) return workloads;
        if (workloads.value !== undefined) cache.set(name, { liveIds, workloads: workloads.value });
      }
      found.push(...live, ...(cache.get(name)?.workloads ?? []));
    }
    return ok(found);
  };
}

/** Creates a function that lists all workloads, with k0s's own first and the document's next. */
export function createWorkloadLister(
  host: Host,
): (stacks: readonly string[]) => Promise<Result<readonly ListedWorkload[], AppError>> {
  const readStack = createStackWorkloadReader(host);
  const readAddons = createAddonWorkloadReader(host);
  const readStacks = async (stacks: readonly string[]): Promise<readonly WorkloadIdentity[]> =>
    (await Promise.all(stacks.map(readStack))).flat();

  return async (stacks) => {
    const ofK0s = await readStacks(K0S_STACKS.filter((stack) => !stacks.includes(stack)));
    const ofManifests = await readStacks(stacks);
    const hasBarePods = ofManifests.some(({ kind }) => kind === "Pod");
    const statuses = await listStatuses(host, hasBarePods);
    if (!statuses.ok) return statuses;
    const ofAddons = await readAddons(statuses.value);
    if (!ofAddons.ok) return ofAddons;
    const live = new Map(statuses.value.map((status) => [status.id, status]));
    const listed = new Map<string, ListedWorkload>();
    for (const [origin, workloads] of [
      ["k0s", ofK0s],
      ["document", [...ofManifests, ...ofAddons.value]],
      [undefined, statuses.value.filter(({ kind }) => kind !== "Pod")],
    ] as const) {
      for (const workload of workloads) {
        const status = live.get(workload.id);
        if (!listed.has(workload.id)) listed.set(workload.id, { ...(status ?? workload), origin, status });
      }
    }
    return ok([...listed.values()]);
  };
}
