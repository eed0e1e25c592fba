import { z } from "zod";
import { jsonResponse, problem, problemFromRefusal } from "../problem.ts";
import type { RouteResult } from "../reply.ts";
import type { Route, RouteContext } from "../route.ts";
import { MAX_DOCUMENT_BODY_BYTES, defineRouteWithBody } from "../route.ts";

const adoptSchema = z.strictObject({
  document: z.string().meta({ description: "the one that was applied last" }),
});

/** These routes work while the state is incomplete, because they repair it. */
export const BASELINE_ROUTES: readonly Route[] = [
  defineRouteWithBody({
    id: "adoptBaseline",
    method: "POST",
    path: "/v1/baseline",
    role: "admin",
    summary: "a node that lost the record of what it runs takes a document for it, if its files are what that renders",
    query: [{ name: "dryRun", type: "boolean", description: "true: only compare" }],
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
      : problem(409, "this node has a record of what it runs; `cctl apply` changes it", { reason: "has-baseline" });
  }
  const outcome = await services.adopt({ text: body.document, isDryRun, requester });
  const status = outcome.kind === "refused" ? outcome.status : 200;
  const auditOutcome = outcome.kind === "refused" ? (outcome.body.reason ?? "refused") : "done";
  // The general audit middleware is off while the state is incomplete, but the audit table still works.
  const route = `POST /v1/baseline${isDryRun ? "?dryRun" : ""}`;
  state.audit.add({ atMs: host.clock.nowMs(), requester, route, status, outcome: auditOutcome });
  return outcome.kind === "refused" ? problemFromRefusal(outcome) : jsonResponse(200, outcome.answer);
}
