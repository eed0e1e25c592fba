import { z } from "zod";
import { jsonResponse, problem, refusalToResponse } from "../problem.ts";
import type { RouteResult } from "../reply.ts";
import type { Route, RouteContext } from "../route.ts";
import { MAX_DOCUMENT_BODY_BYTES, defineRouteWithBody } from "../route.ts";

const adoptSchema = z.strictObject({
  document: z.string().meta({ description: "the document that was last applied to the node" }),
});

/** These routes work while the state is incomplete, because they repair it. */
export const BASELINE_ROUTES: readonly Route[] = [
  defineRouteWithBody({
    id: "adoptBaseline",
    method: "POST",
    path: "/v1/baseline",
    role: "admin",
    summary: "Restore the node's lost record of its applied document, if the node's files match the given document",
    query: [
      {
        name: "dryRun",
        type: "boolean",
        description: "if true, compare the files with the document without changing anything",
      },
    ],
    schema: adoptSchema,
    limitBytes: MAX_DOCUMENT_BODY_BYTES,
    needsNoState: true,
    run: handleAdoptBaseline,
  }),
];

async function handleAdoptBaseline(
  context: RouteContext<z.output<typeof adoptSchema>>,
): Promise<RouteResult<"adoptBaseline">> {
  const { services, body, requester, isDryRun } = context;
  const { state, host, stateProblem } = services;
  if (services.adopt === undefined) {
    if (stateProblem !== undefined) return problem(503, stateProblem.message, { reason: stateProblem.code });
    return state.baseline.get() === undefined
      ? problem(409, "this node is not in service: give it a document with `cctl apply`", { reason: "not-in-service" })
      : problem(
          409,
          "this node already has a record of its applied document; use `cctl apply` to change the document",
          { reason: "has-baseline" },
        );
  }
  const outcome = await services.adopt({ text: body.document, isDryRun, requester });
  const status = outcome.kind === "refused" ? outcome.status : 200;
  const auditOutcome = outcome.kind === "refused" ? (outcome.body.reason ?? "refused") : "done";
  // The general audit middleware is off while the state is incomplete, but the audit table still works.
  const route = `POST /v1/baseline${isDryRun ? "?dryRun" : ""}`;
  state.audit.add({ atMs: host.clock.nowMs(), requester, route, status, outcome: auditOutcome });
  return outcome.kind === "refused" ? refusalToResponse(outcome) : jsonResponse(200, outcome.answer);
}
