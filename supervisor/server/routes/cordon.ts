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
import { jsonResponse, problem, type Problem, formatErrorForResponse } from "../problem.ts";
import type { RouteResult } from "../reply.ts";
import type { Route, RouteContext } from "../route.ts";
import { MAX_SMALL_BODY_BYTES, defineRouteWithBody } from "../route.ts";

const nodeSchema = z.strictObject({
  node: z
    .string()
    .regex(/^[a-z0-9](?:[a-z0-9.-]{0,251}[a-z0-9])?$/, "a node's name is letters, digits, dots and dashes")
    .optional()
    .meta({ description: "as Kubernetes calls it; default the controller itself, where it has a kubelet" }),
});
type NodeRouteContext = RouteContext<z.output<typeof nodeSchema>>;

export const CORDON_ROUTES: readonly Route[] = [
  defineRouteWithBody({
    id: "cordon",
    method: "POST",
    path: "/v1/lifecycle/cordon",
    role: "operator",
    summary: "on a controller: let no new pods come to a node, or again",
    refuses: { 404: "the cluster has no such node" },
    query: [
      { name: "undo", type: "boolean", description: "true: let them come again; only to a node that was cordoned so" },
      { name: "upgrade", type: "boolean", description: "true: note that it is for an upgrade, whose end undoes it" },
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
    summary: "on a controller: cordon a node and have its pods go elsewhere; never forced",
    refuses: { 404: "the cluster has no such node" },
    schema: nodeSchema,
    limitBytes: MAX_SMALL_BODY_BYTES,
    run: handleDrain,
  }),
];

interface TargetNode {
  readonly node: ClusterNode;
  readonly all: readonly ClusterNode[];
}

async function findTargetNode({ services, body }: NodeRouteContext): Promise<Result<TargetNode, Problem>> {
  const controller = requireController(services);
  if (!controller.ok) return controller;
  const { document, baseline } = controller.value;
  if (body.node === undefined && document.role === "controller") {
    return err(
      problem(409, "this controller has no kubelet, so it takes no pods; name the node that is meant", {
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
  return err(problem(404, `the cluster has no node ${name}; it has ${names}`, { reason: "unknown-node" }));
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
      `${node.name} was cordoned by somebody else, who may have a reason; they undo it with \`kubectl uncordon ${node.name}\``,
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
    return problem(409, `no other node is ready to take the pods of ${node.name}, so a drain could never end`, {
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
