/**
 * Stops workloads and starts them again. All state is in the workloads' own annotations, so any controller can
 * continue after a power loss, and a request can be repeated.
 */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { parseJson } from "../../lib/core/json.ts";
import type { Host } from "../../lib/core/ports.ts";
import { collectResults, ok, type Result } from "../../lib/core/result.ts";
import { requestAsAdmin } from "../membership/query.ts";
import { textAt } from "../workload/fields.ts";
import { listAllPages } from "../workload/snapshot.ts";
import { checkHelmIdle, findUnfinishedHooks } from "./helm.ts";
import {
  type ApplicationSource,
  type ClusterObjects,
  formatObjectName,
  type StopHolder,
  type Workload,
} from "./model.ts";
import { parseClusterObject, parsePod, parseWorkload } from "./parse.ts";
import { isResumable, needsStop, planStart, planStop, type WorkloadPatch } from "./plan.ts";
import { findApplicationMembers, formatWorkloadsPath, listWorkloads, listWorkloadsAndClaims } from "./query.ts";
import {
  checkNotHeldByOther,
  checkPodsStoppable,
  isPartOfDeployment,
  selectClaimUsers,
  selectRemainingPods,
} from "./select.ts";

export interface StopRequest extends StopHolder {
  readonly claims: readonly string[];
  readonly application: ApplicationSource | undefined;
  readonly isDryRun: boolean;
}

export interface StopProgress {
  readonly workloads: readonly string[];
  readonly pods: readonly string[];
}

const REQUEST = { timeoutMs: 20_000, maxBytes: 16 * 1024 * 1024 } as const;
/** Every update of a workload's status conflicts with a patch that was planned before it. */
const MAX_PATCH_ATTEMPTS = 8;

async function sendRequest(host: Host, { id, kind, namespace, name }: Workload, patch?: WorkloadPatch) {
  const path = `${formatWorkloadsPath(kind, namespace)}/${name}`;
  const request = { ...REQUEST, ...(patch && { post: JSON.stringify(patch), isPatch: true as const }) };
  const response = await requestAsAdmin(host, path, request);
  if (!response.ok) return response;
  const { status, body } = response.value;
  const object = parseJson(new TextDecoder().decode(body));
  if ([200, 404, 409].includes(status)) return ok({ status, object });
  const reason = textAt(object, "message") ?? `status ${status}`;
  return fail("kubernetes", `failed to ${patch ? "patch" : "get"} ${id}: ${reason}`);
}

/** Plans a patch from the workload's current state and sends it. Returns that state, unless nothing was patched. */
async function patchWorkload(
  host: Host,
  workload: Workload,
  plan: (current: Workload, object: unknown) => Result<WorkloadPatch | undefined, AppError>,
): Promise<Result<Workload | undefined, AppError>> {
  for (let attempt = 0; attempt < MAX_PATCH_ATTEMPTS; attempt += 1) {
    const read = await sendRequest(host, workload);
    if (!read.ok) return read;
    if (read.value.status === 404) return ok(undefined);
    const current = parseWorkload(workload.kind, read.value.object);
    const patch = plan(current, read.value.object);
    if (!patch.ok) return patch;
    if (patch.value === undefined) return ok(undefined);
    const patched = await sendRequest(host, workload, patch.value);
    if (!patched.ok) return patched;
    if (patched.value.status === 200) return ok(current);
  }
  return fail("kubernetes", `failed to patch ${workload.id}, because it keeps changing`, { hint: "try again" });
}

const isHeldBy = (workload: Workload, holder: string): boolean =>
  workload.record?.holder === holder && !isPartOfDeployment(workload);

/** Finds the workloads that the request concerns, and fails if they cannot all be kept stopped. */
async function findTargets(
  host: Host,
  { holder, claims, application }: StopRequest,
  cluster: ClusterObjects,
): Promise<Result<readonly Workload[], AppError>> {
  const stoppable = checkPodsStoppable(cluster.pods, claims);
  if (!stoppable.ok) return stoppable;
  const members = application && (await findApplicationMembers(host, application, cluster));
  if (members?.ok === false) return members;
  const workloads = [
    ...selectClaimUsers(cluster, claims),
    ...(members?.value.workloads ?? []),
    ...cluster.workloads.filter((each) => isHeldBy(each, holder) && each.isStopped),
  ];
  const claimObjects = cluster.claims.map(parseClusterObject).filter((each) => claims.includes(formatObjectName(each)));
  const releases = new Set([...workloads, ...claimObjects].flatMap(({ release }) => release ?? []));
  if (application?.release !== undefined) releases.add(formatObjectName(application.release));
  const hooks = await findUnfinishedHooks(host, releases, cluster.workloads);
  if (!hooks.ok) return hooks;
  const targets = cluster.workloads.filter((each) => workloads.includes(each) || hooks.value.includes(each));
  const free = collectResults(targets.map((each) => checkNotHeldByOther(each, holder)));
  const idle = free.ok ? await checkHelmIdle(host, releases) : free;
  return idle.ok ? ok(targets) : idle;
}

export async function stopWorkloads(host: Host, request: StopRequest): Promise<Result<StopProgress, AppError>> {
  const listed = await listWorkloadsAndClaims(host);
  if (!listed.ok) return listed;
  const pods = await listAllPages(host, "/api/v1/pods", parsePod);
  if (!pods.ok) return pods;
  const cluster = { ...listed.value, pods: pods.value };
  const targets = await findTargets(host, request, cluster);
  if (!targets.ok) return targets;
  for (const target of request.isDryRun ? [] : targets.value.filter(needsStop)) {
    const patched = await patchWorkload(host, target, (current, object) => {
      const free = checkNotHeldByOther(current, request.holder);
      return free.ok ? ok(needsStop(current) ? planStop(current, object, request) : undefined) : free;
    });
    if (!patched.ok) return patched;
  }
  return ok({
    workloads: targets.value.flatMap((each) => (needsStop(each) || isHeldBy(each, request.holder) ? each.id : [])),
    pods: selectRemainingPods(cluster, targets.value, request.claims).map(formatObjectName),
  });
}

/** Returns the workloads that it has started. One that fails to start does not keep the others stopped. */
export async function startWorkloads(
  host: Host,
  holder: string,
  only: readonly Pick<Workload, "id" | "images">[] | undefined,
): Promise<Result<readonly string[], AppError>> {
  const listed = await listWorkloads(host);
  if (!listed.ok) return listed;
  const results: Result<Workload | undefined, AppError>[] = [];
  for (const workload of listed.value.filter((each) => isHeldBy(each, holder))) {
    const images = only === undefined ? {} : only.find(({ id }) => id === workload.id)?.images;
    if (images === undefined) continue;
    results.push(
      await patchWorkload(host, workload, (current, object) =>
        ok(isHeldBy(current, holder) ? planStart(current, object, images) : undefined),
      ),
    );
  }
  const patched = collectResults(results);
  return patched.ok ? ok(patched.value.flatMap((each) => (each && isResumable(each) ? each.id : []))) : patched;
}
