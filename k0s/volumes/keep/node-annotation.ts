/** Tells each node which of its volumes are kept, through an annotation of its Node. */
import { getValueAtPath } from "../../../config/path.ts";
import type { AppError } from "../../../lib/core/app-error.ts";
import { parseJson } from "../../../lib/core/json.ts";
import type { Host } from "../../../lib/core/ports.ts";
import { type Result, ok } from "../../../lib/core/result.ts";
import { requestAsKubelet } from "../../membership/query.ts";
import { listAllPages } from "../../workload/snapshot.ts";
import { type KeptVolume, NODE_KEPT_ANNOTATION } from "./model.ts";
import { patchObject } from "./reconcile.ts";

/** A node lists its volumes without the control plane too, so it does not wait long for it. */
const READ_TIMEOUT_MS = 2_000;

const getAnnotation = (node: unknown): unknown =>
  getValueAtPath(node, ["metadata", "annotations", NODE_KEPT_ANNOTATION]);

/** Runs on a controller. */
export async function publishKeptVolumes(host: Host, kept: readonly KeptVolume[]): Promise<Result<void, AppError>> {
  const nodes = await listAllPages(host, "/api/v1/nodes", (node) => node, { isMetadataOnly: true });
  if (!nodes.ok) return nodes;
  for (const node of nodes.value) {
    const name = String(getValueAtPath(node, ["metadata", "name"]));
    const own = kept.filter((volume) => volume.node === name);
    const text = own.length === 0 ? null : JSON.stringify(own);
    if (text === (getAnnotation(node) ?? null)) continue;
    const patch = { metadata: { annotations: { [NODE_KEPT_ANNOTATION]: text } } };
    const patched = await patchObject(host, `/api/v1/nodes/${name}`, patch);
    if (!patched.ok) return patched;
  }
  return ok(undefined);
}

/** Returns the kept volumes of this node, or none if Kubernetes does not respond. */
export async function queryOwnKeptVolumes(host: Host, node: string): Promise<readonly KeptVolume[]> {
  const response = await requestAsKubelet(host, `/api/v1/nodes/${node}`, READ_TIMEOUT_MS);
  if (response?.ok !== true) return [];
  const kept = parseJson(String(getAnnotation(parseJson(new TextDecoder().decode(response.value.body)))));
  return Array.isArray(kept) ? (kept as readonly KeptVolume[]) : [];
}
