/** Records every operator request that may change the node in the audit log. */
import type { MiddlewareHandler } from "hono";

import { isSqliteError } from "../../state/sqlite.ts";
import { logExceptionAs500 } from "./http-server.ts";
import { type ApiHonoEnv, respond } from "./middleware.ts";
import { type ErrorResponse, problem } from "./problem.ts";
import type { BackupStoreUploaderRoute, Route } from "./route.ts";
import type { ApiServices } from "./services.ts";

/**
 * This is longer than every real path. A read-only client chooses the path of its refused requests, and each takes
 * space on the state disk.
 */
const MAX_AUDITED_PATH_LENGTH = 200;

/** Requests from a node that sends backups are not audited, or that node could fill the state partition. */
export function audit(services: ApiServices, route: Route | BackupStoreUploaderRoute): MiddlewareHandler<ApiHonoEnv> {
  return async (c, next) => {
    await next();
    const { caller } = c.env;
    if (route.method === "GET" || route.role === "sender" || !("requester" in caller)) return;
    if (services.stateProblem !== undefined || c.error !== undefined) return;
    const { url, requestedDryRun, problem: refusal, auditOutcome = "done" } = c.var;
    const isDryRun = requestedDryRun.ok && requestedDryRun.value;
    try {
      services.state.audit.add({
        atMs: services.host.clock.nowMs(),
        requester: caller.requester,
        route: `${route.method} ${url.pathname.slice(0, MAX_AUDITED_PATH_LENGTH)}${isDryRun ? "?dryRun" : ""}`,
        status: c.res.status,
        outcome: refusal === undefined ? auditOutcome : (refusal.said.reason ?? "refused"),
      });
    } catch (thrown) {
      // Hono would copy the headers of the response that is replaced, including its content-length.
      c.res = undefined;
      c.res = respond(c, isSqliteError(thrown) ? auditFailure(refusal, isDryRun, thrown) : logExceptionAs500(thrown));
    }
  };
}

const describeDatabaseError = ({ code }: { readonly code: string }): string =>
  code === "SQLITE_FULL"
    ? "the state partition is full, so nothing can be recorded (SQLITE_FULL); free up space in /var/lib/corium"
    : `the state database is unusable (${code})`;

/** Builds the response for a failed audit write. The caller must still learn whether the request was executed. */
function auditFailure(
  refusal: ErrorResponse | undefined,
  isDryRun: boolean,
  thrown: { readonly code: string },
): ErrorResponse {
  const { error, operation } = refusal?.said ?? {};
  const summary = error ?? (isDryRun ? "nothing was changed" : "the request was executed");
  return problem(
    503,
    `${summary}; failed to write the audit log: ${describeDatabaseError(thrown)}; Kubernetes keeps running`,
    {
      reason: "state",
      ...(operation === undefined ? {} : { operation }),
    },
  );
}

export function exceptionToResponse(thrown: unknown): ErrorResponse {
  if (isSqliteError(thrown)) {
    return problem(503, `${describeDatabaseError(thrown)}; Kubernetes keeps running`, { reason: "state" });
  }
  return logExceptionAs500(thrown);
}
