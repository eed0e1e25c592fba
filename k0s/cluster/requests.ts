/**
 * Reads and writes a worker's request for permission to upgrade, and the controllers' response. Both are stored on the
 * worker's own Node, the only object that its kubelet may write. Other releases read them too, so fields may only be
 * added. All calls go directly to the Kubernetes API and start no program.
 */
import { valid } from "semver";
import { z } from "zod";
import { getValueAtPath } from "../../config/path.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { parseJson } from "../../lib/core/json.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { callNodesApi } from "../nodes/api.ts";
import { CORDONED_BY_ANNOTATION, isNodeReady } from "../nodes/parse.ts";
import { ADMIN_KUBECONFIG_PATH, KUBELET_KUBECONFIG_PATH } from "../paths.ts";
import {
  type UpgradeRequestingNode,
  type UpgradeRequestUpdate,
  UPGRADE_LOCK_REFUSAL_REASONS,
  type UpgradeLockResponse,
  type UpgradeLockRequest,
} from "./model.ts";

/**
 * This is a label so that the API server can filter by it. The worker sets it, and a controller removes it when the
 * request is finished.
 */
const REQUEST_LABEL = "corium/upgrade-turn";
const REQUEST_ANNOTATION = "corium/upgrade-request";
const RESPONSE_ANNOTATION = "corium/upgrade-answer";
const FAILED_ANNOTATION = "corium/upgrade-failed";

const id = z.string().max(64);
const version = z.string().refine((text) => valid(text) !== null && !/\s/.test(text));
const requestSchema = z.object({ id, version, newerK0s: version.optional() });
const responseSchema = z.discriminatedUnion("state", [
  z.object({ id, state: z.literal("seen"), by: z.array(z.string()) }),
  z.object({ id, state: z.enum(["draining", "granted"]) }),
  z.object({
    id,
    state: z.literal("refused"),
    reason: z.enum(UPGRADE_LOCK_REFUSAL_REASONS).catch("controllers"),
    message: z.string(),
  }),
]);

/** Parses the upgrade request on a Node object. Invalid fields count as absent. */
function parseRequestingNode(node: unknown): UpgradeRequestingNode {
  const text = (...path: readonly string[]): string => {
    const found = getValueAtPath(node, ["metadata", ...path]);
    return typeof found === "string" ? found : "";
  };
  return {
    name: text("name"),
    resourceVersion: text("resourceVersion"),
    isReady: isNodeReady(node),
    cordonedBy: text("annotations", CORDONED_BY_ANNOTATION),
    request: requestSchema.safeParse(parseJson(text("annotations", REQUEST_ANNOTATION))).data,
    answer: responseSchema.safeParse(parseJson(text("annotations", RESPONSE_ANNOTATION))).data,
    failed: version.safeParse(text("annotations", FAILED_ANNOTATION)).data,
  };
}

/** Reads the controllers' response to this worker's upgrade request. Runs on a worker. */
export async function readUpgradeLockResponse(
  host: Host,
  node: string,
): Promise<Result<UpgradeLockResponse | undefined, AppError>> {
  const found = await callNodesApi(host, KUBELET_KUBECONFIG_PATH, `/${node}`);
  return found.ok ? ok(parseRequestingNode(found.value).answer) : found;
}

/**
 * Posts this worker's request to upgrade. It clears any earlier response, so that a controller does not mistake the new
 * request for a finished one.
 */
export function postUpgradeLockRequest(
  host: Host,
  node: string,
  request: UpgradeLockRequest,
): Promise<Result<unknown, AppError>> {
  const annotations = {
    [REQUEST_ANNOTATION]: JSON.stringify(request),
    [RESPONSE_ANNOTATION]: null,
    [FAILED_ANNOTATION]: null,
  };
  return callNodesApi(host, KUBELET_KUBECONFIG_PATH, `/${node}`, {
    metadata: { labels: { [REQUEST_LABEL]: "asked" }, annotations },
  });
}

/**
 * Withdraws this worker's upgrade request, whether or not a trial boot took place. `failed` is the version whose trial
 * boot failed.
 */
export async function withdrawUpgradeLockRequest(
  host: Host,
  node: string,
  failed?: string,
): Promise<Result<void, AppError>> {
  const annotations = { [REQUEST_ANNOTATION]: null, [FAILED_ANNOTATION]: failed ?? null };
  const patched = await callNodesApi(host, KUBELET_KUBECONFIG_PATH, `/${node}`, { metadata: { annotations } });
  return patched.ok || patched.error.code === "no-node" ? ok(undefined) : patched;
}

/** Lists the Nodes with an open upgrade request. Runs on a controller. */
export async function listUpgradeRequestingNodes(
  host: Host,
): Promise<Result<readonly UpgradeRequestingNode[], AppError>> {
  const found = await callNodesApi(
    host,
    ADMIN_KUBECONFIG_PATH,
    `?labelSelector=${encodeURIComponent(`${REQUEST_LABEL}=asked`)}`,
  );
  if (!found.ok) return found;
  const items = getValueAtPath(found.value, ["items"]);
  return ok(Array.isArray(items) ? items.map(parseRequestingNode) : []);
}

/**
 * Writes a controller's response to a Node that requested an upgrade. With a `resourceVersion`, it fails with `changed`
 * if the Node was modified since it was read.
 */
export function writeUpgradeLockResponse(
  host: Host,
  { name, resourceVersion }: { readonly name: string; readonly resourceVersion?: string },
  { answer, isUncordoned, isSettled }: UpgradeRequestUpdate,
): Promise<Result<unknown, AppError>> {
  const annotations = {
    ...(answer && { [RESPONSE_ANNOTATION]: JSON.stringify(answer) }),
    ...(isUncordoned && { [CORDONED_BY_ANNOTATION]: null }),
  };
  return callNodesApi(host, ADMIN_KUBECONFIG_PATH, `/${name}`, {
    metadata: { resourceVersion, annotations, ...(isSettled && { labels: { [REQUEST_LABEL]: null } }) },
    ...(isUncordoned && { spec: { unschedulable: null } }),
  });
}
