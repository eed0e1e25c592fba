import { z } from "zod";
import { startCniHandover, CNI_HANDOVER_STEPS } from "../../../apply/handover/hand-over.ts";
import { planCniHandover } from "../../../apply/handover/inspect.ts";
import type { HandoverAnswer } from "../../../api/wire.ts";
import { requireController } from "../controller.ts";
import { jsonResponse, problem } from "../problem.ts";
import type { RouteResult } from "../reply.ts";
import type { Route, RouteContext } from "../route.ts";
import { MAX_SMALL_BODY_BYTES, defineRouteWithBody } from "../route.ts";

const handoverSchema = z.strictObject({});
type HandoverRequest = z.output<typeof handoverSchema>;

export const CNI_HANDOVER_ROUTES: readonly Route[] = [
  defineRouteWithBody({
    id: "handOver",
    method: "POST",
    path: "/v1/handover",
    role: "admin",
    summary: "Hand the bootstrap CNI over to GitOps without deleting any of its resources (controllers only)",
    query: [{ name: "dryRun", type: "boolean", description: "if true, return the plan without changing anything" }],
    schema: handoverSchema,
    limitBytes: MAX_SMALL_BODY_BYTES,
    run: handleHandover,
  }),
];

async function handleHandover({
  services,
  isDryRun,
  requester,
}: RouteContext<HandoverRequest>): Promise<RouteResult<"handOver">> {
  const controller = requireController(services);
  if (!controller.ok) return controller.error;
  const { host, state, version, config } = services;
  const dependencies = { host, state, version, parse: config.parse };
  const planned = await planCniHandover(dependencies);
  if (planned.kind === "refused") return problem(planned.status, planned.error, { reason: planned.reason });
  const details = planned.kind === "done" ? planned : planned.plan;
  const controlPlane = details.controlPlane === undefined ? {} : { controlPlane: details.controlPlane };
  if (planned.kind === "done") {
    const { stack, keptAt } = planned.done;
    const response: HandoverAnswer = { status: "unchanged", stack, keptAt, restarts: [], steps: [], ...controlPlane };
    return jsonResponse(200, response);
  }
  const response: HandoverAnswer = {
    status: "planned",
    stack: planned.plan.stack,
    keptAt: planned.plan.to,
    restarts: ["k0scontroller"],
    steps: CNI_HANDOVER_STEPS,
    ...controlPlane,
  };
  if (isDryRun) return jsonResponse(200, response);
  const started = startCniHandover(dependencies, planned.plan, requester);
  const { operation } = started;
  if (started.kind === "busy") return problem(409, started.message, { reason: "busy", operation });
  if (started.kind === "changed")
    return problem(409, "the node's configuration changed in the meantime; review the plan again", {
      reason: "changed-in-between",
      operation,
    });
  // This rejects only if the database is gone or was closed during shutdown. The next daemon closes the operation.
  started.ended.catch((thrown: unknown) => void process.stderr.write(`handover: ${String(thrown)}\n`));
  return jsonResponse(202, { ...response, status: "handing-over", operation } satisfies HandoverAnswer);
}
