/** Routes that cordon or drain a cluster node through one of the controllers. */
import { z } from "zod";
import { readClusterNodes, setNodeCordon } from "../../../k0s/nodes/drain.ts";
import type { ClusterNode } from "../../../k0s/nodes/model.ts";
import { UPGRADE_CORDON_SUFFIX } from "../../../k0s/nodes/parse.ts";
import { err, ok, type Result } from "../../../lib/core/result.ts";
import { describeRequester } from "../../../state/requester.ts";
import { startDrainOperation } from "../../operations/drain.ts";
import type { CordonAnswer, DrainAnswer } from "../../../api/wire.ts";
import { requireController } from "../controller.ts";
import { isQueryFlagSet } from "../paging.ts";
import { jsonResponse, problem, type ErrorResponse, formatErrorForResponse } from "../problem.ts";
import type { RouteResult } from "../reply.ts";
import type { Route, RouteContext } from "../route.ts";
import { MAX_SMALL_BODY_BYTES, defineRouteWithBody } from "../route.ts";

const nodeSchema = z.strictObject({
  node: z
    .string()
    .regex(
      /^[a-z0-9](?:[a-z0-9.-]{0,251}[a-z0-9])?$/,
      "a node name may contain only lowercase letters, digits, dots and hyphens",
    )
    .optional()
    .meta({ description: "the Kubernetes node name (default: the controller itself, if it runs a kubelet)" }),
});
type NodeRouteContext = RouteContext<z.output<typeof nodeSchema>>;

export const CORDON_ROUTES: readonly Route[] = [
  defineRouteWithBody({
    id: "cordon",
    method: "POST",
    path: "/v1/lifecycle/cordon",
    role: "operator",
    summary: "Cordon or uncordon a node (controllers only)",
    refuses: { 404: "node not found in the cluster" },
    query: [
      {
        name: "undo",
        type: "boolean",
        description: "if true, uncordon the node; only a cordon set through this API can be removed",
      },
      {
        name: "upgrade",
        type: "boolean",
        description: "if true, mark the cordon as part of an upgrade, which removes it when it finishes",
      },
    ],
    schema: nodeSchema,
    limitBytes: MAX_SMALL_BODY_BYTES,
    run: handleCordon,
  }),
  defineRouteWithBody({
    id: "drain",
    method: "POST",
    path: "/v1/lifecycle/drain",
    role: "operator",
    summary: "Cordon a node and evict its pods, never by force (controllers only)",
    refuses: { 404: "node not found in the cluster" },
    schema: nodeSchema,
    limitBytes: MAX_SMALL_BODY_BYTES,
    run: handleDrain,
  }),
];

interface TargetNode {
  readonly node: ClusterNode;
  readonly all: readonly ClusterNode[];
}

async function findTargetNode({ services, body }: NodeRouteContext): Promise<Result<TargetNode, ErrorResponse>> {
  const controller = requireController(services);
  if (!controller.ok) return controller;
  const { document, baseline } = controller.value;
  if (body.node === undefined && document.role === "controller") {
    return err(
      problem(409, "this controller has no kubelet and runs no pods; specify the node to cordon or drain", {
        reason: "no-kubelet",
      }),
    );
  }
  const name = body.node ?? baseline.hostname.toLowerCase();
  const all = await readClusterNodes(services.host);
  if (!all.ok) return err(problem(503, formatErrorForResponse(all.error), { reason: all.error.code }));
  const node = all.value.find((one) => one.name === name);
  if (node !== undefined) return ok({ node, all: all.value });
  const names = all.value.map((one) => one.name).join(", ");
  return err(problem(404, `node ${name} not found in the cluster; its nodes are ${names}`, { reason: "unknown-node" }));
}

async function handleCordon(context: NodeRouteContext): Promise<RouteResult<"cordon">> {
  const target = await findTargetNode(context);
  if (!target.ok) return target.error;
  const { node } = target.value;
  const { services, requester, query, note } = context;
  const isUndo = isQueryFlagSet(query.get("undo"));
  if (node.isCordoned !== isUndo) {
    return jsonResponse(200, { node: node.name, cordoned: node.isCordoned, changed: false } satisfies CordonAnswer);
  }
  if (isUndo && !node.isOurs) {
    return problem(
      409,
      `${node.name} was cordoned outside Corium, possibly on purpose; to uncordon it, run \`kubectl uncordon ${node.name}\``,
      { reason: "not-ours" },
    );
  }
  const by = `${describeRequester(requester)}${isQueryFlagSet(query.get("upgrade")) ? UPGRADE_CORDON_SUFFIX : ""}`;
  const result = await setNodeCordon(services.host, node.name, isUndo ? undefined : by);
  if (!result.ok) return problem(503, formatErrorForResponse(result.error), { reason: result.error.code });
  note(`${node.name} ${isUndo ? "uncordoned" : "cordoned"}`);
  return jsonResponse(200, { node: node.name, cordoned: !isUndo, changed: true } satisfies CordonAnswer);
}

async function handleDrain(context: NodeRouteContext): Promise<RouteResult<"drain">> {
  const target = await findTargetNode(context);
  if (!target.ok) return target.error;
  const { node, all } = target.value;
  const { services, requester, note } = context;
  if (!all.some((one) => one.name !== node.name && one.isReady && !one.isCordoned)) {
    return problem(409, `cannot drain ${node.name}: no other node is ready and schedulable to take its pods`, {
      reason: "nowhere-to-go",
    });
  }
  const started = startDrainOperation(services, node, requester);
  if (started.kind === "busy") {
    return problem(409, started.message, {
      reason: "busy",
      operation: started.operation,
    });
  }
  // This rejects only if the database is gone or was closed during shutdown. The next daemon closes the operation.
  started.ended.catch((thrown: unknown) => void process.stderr.write(`drain: ${String(thrown)}\n`));
  note(`${node.name} drained by operation ${started.operation}`);
  return jsonResponse(202, { draining: node.name, operation: started.operation } satisfies DrainAnswer);
}
