/**
 * A worker's request for its turn to upgrade, and the controllers' answer. Both stand on the worker's own Node, the one thing that
 * its kubelet may write. Other releases read them too: fields are only added. No program is started for any of this.
 */
import { valid } from "semver";
import { z } from "zod";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { parseJson } from "../../lib/core/json.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { askAs } from "../membership/ask.ts";
import { valueAt } from "../merge.ts";
import { NODES_BYTES } from "../nodes/drain.ts";
import { CORDONED_BY, isNodeReady } from "../nodes/parse.ts";
import { ADMIN_KUBECONFIG, KUBELET_KUBECONFIG } from "../paths.ts";
import { type Asker, type AskerChange, REFUSALS, type TurnAnswer, type TurnRequest } from "./model.ts";

/** A label, so that the API server does the search. The worker sets it, and a controller takes it off when nothing is left to do. */
const ASKING = "corium/upgrade-turn";
const REQUEST = "corium/upgrade-request";
const ANSWER = "corium/upgrade-answer";
const FAILED = "corium/upgrade-failed";

const TIMEOUT_MS = 15_000;
const CODES: Readonly<Record<number, string>> = { 404: "no-node", 409: "changed" };

const id = z.string().max(64);
const version = z.string().refine((text) => valid(text) !== null && !/\s/.test(text));
const requestSchema = z.object({ id, version, newerK0s: version.optional() });
const answerSchema = z.discriminatedUnion("state", [
  z.object({ id, state: z.literal("seen"), by: z.array(z.string()) }),
  z.object({ id, state: z.enum(["draining", "granted"]) }),
  z.object({ id, state: z.literal("refused"), reason: z.enum(REFUSALS).catch("controllers"), message: z.string() }),
]);

/** What can't be read counts as absent. */
function askerOf(node: unknown): Asker {
  const text = (...path: readonly string[]): string => {
    const found = valueAt(node, ["metadata", ...path]);
    return typeof found === "string" ? found : "";
  };
  return {
    name: text("name"),
    resourceVersion: text("resourceVersion"),
    isReady: isNodeReady(node),
    cordonedBy: text("annotations", CORDONED_BY),
    request: requestSchema.safeParse(parseJson(text("annotations", REQUEST))).data,
    answer: answerSchema.safeParse(parseJson(text("annotations", ANSWER))).data,
    failed: version.safeParse(text("annotations", FAILED)).data,
  };
}

/** `error.code`: `no-node`, `changed` or `kubernetes`. */
async function call(host: Host, kubeconfig: string, path: string, patch?: object): Promise<Result<unknown, AppError>> {
  const answer = await askAs(host, kubeconfig, `/api/v1/nodes${path}`, {
    timeoutMs: TIMEOUT_MS,
    maxBytes: NODES_BYTES,
    ...(patch && { post: JSON.stringify(patch), isPatch: true }),
  });
  if (answer === undefined) return fail("kubernetes", `Kubernetes can't be asked: no credentials in ${kubeconfig}`);
  if (!answer.ok) return fail("kubernetes", "Kubernetes does not answer", { cause: answer.error });
  const { status, body } = answer.value;
  const json = parseJson(new TextDecoder().decode(body));
  if (status === 200) return ok(json);
  const said = valueAt(json, ["message"]);
  return fail(
    CODES[status] ?? "kubernetes",
    `Kubernetes answers ${status}${typeof said === "string" ? `: ${said}` : ""}`,
  );
}

/** On a worker. */
export async function readAnswer(host: Host, node: string): Promise<Result<TurnAnswer | undefined, AppError>> {
  const found = await call(host, KUBELET_KUBECONFIG, `/${node}`);
  return found.ok ? ok(askerOf(found.value).answer) : found;
}

/** On a worker. An earlier answer goes, lest a controller take the new turn for one that is over. */
export function postRequest(host: Host, node: string, request: TurnRequest): Promise<Result<unknown, AppError>> {
  const annotations = { [REQUEST]: JSON.stringify(request), [ANSWER]: null, [FAILED]: null };
  return call(host, KUBELET_KUBECONFIG, `/${node}`, { metadata: { labels: { [ASKING]: "asked" }, annotations } });
}

/** On a worker, after its trial or without one. `failed`: the version that has failed it. */
export async function withdrawRequest(host: Host, node: string, failed?: string): Promise<Result<void, AppError>> {
  const annotations = { [REQUEST]: null, [FAILED]: failed ?? null };
  const patched = await call(host, KUBELET_KUBECONFIG, `/${node}`, { metadata: { annotations } });
  return patched.ok || patched.error.code === "no-node" ? ok(undefined) : patched;
}

/** On a controller. */
export async function readAskers(host: Host): Promise<Result<readonly Asker[], AppError>> {
  const found = await call(host, ADMIN_KUBECONFIG, `?labelSelector=${encodeURIComponent(`${ASKING}=asked`)}`);
  if (!found.ok) return found;
  const items = valueAt(found.value, ["items"]);
  return ok(Array.isArray(items) ? items.map(askerOf) : []);
}

/** On a controller. With a `resourceVersion` it is refused as `changed` if the Node is no longer as it was read. */
export function changeAsker(
  host: Host,
  { name, resourceVersion }: { readonly name: string; readonly resourceVersion?: string },
  { answer, isUncordoned, isSettled }: AskerChange,
): Promise<Result<unknown, AppError>> {
  const annotations = {
    ...(answer && { [ANSWER]: JSON.stringify(answer) }),
    ...(isUncordoned && { [CORDONED_BY]: null }),
  };
  return call(host, ADMIN_KUBECONFIG, `/${name}`, {
    metadata: { resourceVersion, annotations, ...(isSettled && { labels: { [ASKING]: null } }) },
    ...(isUncordoned && { spec: { unschedulable: null } }),
  });
}
