/** Reads and patches the labels and taints of a Node. */
import { z } from "zod";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { callNodesApi } from "../nodes/api.ts";
import type { LabelledNode, LabelOrTaintChange } from "./model.ts";
import type { NodeUpdatePlan } from "./plan.ts";

/** This timeout is short because a status request may be waiting for the response. */
const READ_TIMEOUT_MS = 4_000;
/** Kubernetes itself writes to a Node when its conditions change, so a patch may conflict a few times. */
const MAX_ATTEMPTS = 5;

const stringMap = z.record(z.string(), z.string()).default({});
const taint = z.looseObject({ key: z.string(), value: z.string().optional(), effect: z.string() });
const nodeSchema = z.object({
  metadata: z.object({ resourceVersion: z.string(), labels: stringMap, annotations: stringMap }),
  spec: z.object({ taints: z.array(taint).default([]) }),
});

/** A Node, and the kubeconfig whose credentials are used for it. */
export interface NodeAccess {
  readonly name: string;
  readonly kubeconfig: string;
}

/** Fails with the code `no-node` or `kubernetes`. */
export async function readLabelledNode(
  host: Host,
  { name, kubeconfig }: NodeAccess,
): Promise<Result<LabelledNode, AppError>> {
  const found = await callNodesApi(host, kubeconfig, `/${name}`, undefined, READ_TIMEOUT_MS);
  if (!found.ok) return found;
  const node = nodeSchema.safeParse(found.value).data;
  if (node === undefined) return fail("kubernetes", "the API server's response is not a Node object");
  return ok({ ...node.metadata, taints: node.spec.taints });
}

/** Patches a Node as `plan` decides, and plans again if someone else wrote to it first. Returns the changes made. */
export async function updateLabelledNode(
  host: Host,
  access: NodeAccess,
  plan: (node: LabelledNode) => NodeUpdatePlan,
): Promise<Result<readonly LabelOrTaintChange[], AppError>> {
  for (let attempt = 1; ; attempt += 1) {
    const node = await readLabelledNode(host, access);
    if (!node.ok) return node;
    const { changes, patch } = plan(node.value);
    const patched = patch && (await callNodesApi(host, access.kubeconfig, `/${access.name}`, patch));
    if (patched?.ok !== false) return ok(changes);
    if (patched.error.code !== "changed" || attempt === MAX_ATTEMPTS) return patched;
  }
}
