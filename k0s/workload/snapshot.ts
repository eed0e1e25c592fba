/** Lists a cluster's Nodes and workloads from a controller, one page at a time. No program is started. */
import { getValueAtPath } from "../../config/path.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { parseJson } from "../../lib/core/json.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { requestAsAdmin } from "../membership/query.ts";
import {
  type ClusterWorkloadState,
  type PodControllerSummary,
  toLeaseNameAndRenewTime,
  summarizeNode,
  summarizePod,
  summarizePodController,
} from "./missing.ts";

const PAGE = { timeoutMs: 10_000, maxBytes: 16 * 1024 * 1024 } as const;

const METADATA_ONLY = { accept: "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1" };

interface ListOptions {
  readonly labelSelector?: string;
  readonly fieldSelector?: string;
  /** Requests only the `metadata` of each object. */
  readonly isMetadataOnly?: true;
}

export async function listAllPages<T>(
  host: Host,
  path: string,
  summarize: (item: unknown) => T,
  { isMetadataOnly, ...selectors }: ListOptions = {},
): Promise<Result<T[], AppError>> {
  const summaries: T[] = [];
  const request = { ...PAGE, ...(isMetadataOnly && { headers: METADATA_ONLY }) };
  const first = `${path}?${new URLSearchParams({ limit: "100", ...selectors }).toString()}`;
  for (let query = ""; ;) {
    const response = await requestAsAdmin(host, `${first}${query}`, request);
    if (!response.ok) return response;
    const { status, body } = response.value;
    const page = parseJson(new TextDecoder().decode(body));
    const items = getValueAtPath(page, ["items"]);
    // An empty list of metadata has `items: null`.
    if (status !== 200 || !(items === null || Array.isArray(items)))
      return fail("kubernetes", `failed to list ${path}: status ${status}`);
    summaries.push(...(items ?? []).map((item) => summarize(item)));
    const next = getValueAtPath(page, ["metadata", "continue"]);
    if (typeof next !== "string" || next === "") return ok(summaries);
    query = `&continue=${encodeURIComponent(next)}`;
  }
}

export async function readClusterWorkloads(host: Host): Promise<Result<ClusterWorkloadState, AppError>> {
  const nodes = await listAllPages(host, "/api/v1/nodes", summarizeNode);
  if (!nodes.ok) return nodes;
  const leases = await listAllPages(
    host,
    "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases",
    toLeaseNameAndRenewTime,
  );
  if (!leases.ok) return leases;
  const sets: PodControllerSummary[][] = [];
  for (const kind of ["ReplicaSet", "StatefulSet", "DaemonSet"] as const) {
    const listed = await listAllPages(host, `/apis/apps/v1/${kind.toLowerCase()}s`, (set) =>
      summarizePodController(kind, set),
    );
    if (!listed.ok) return listed;
    sets.push(listed.value);
  }
  const pods = await listAllPages(host, "/api/v1/pods", summarizePod);
  return pods.ok
    ? ok({ nodes: nodes.value, leases: new Map(leases.value), sets: sets.flat(), pods: pods.value })
    : pods;
}
