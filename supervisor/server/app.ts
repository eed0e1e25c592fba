import { roleSatisfies } from "../../lib/core/operator-role.ts";
import { isSqliteError } from "../../state/sqlite.ts";
import { machineChangeError } from "../node/machine-change-hold.ts";
import { RESTORE_PEER_CHECK_PATH } from "../restore/peer-message.ts";
import type { RequestHead } from "./request-head.ts";
import { validateBody, readJsonBody } from "./body.ts";
import type { Caller } from "./caller.ts";
import { BACKUP_STORE_ROUTE } from "../../api/backup.ts";
import { checkDryRun, readDryRun, refuseDryRunInBody } from "./dry-run.ts";
import { notModifiedIfCached } from "./etag.ts";
import { createRouteFinder } from "./find-route.ts";
import { type RequestHandler, logUnexpectedError, type RequestContext } from "./http-server.ts";
import type { HttpResponse } from "./response.ts";
import { Problem, problem, formatErrorForResponse } from "./problem.ts";
import type { Route, BackupSenderRoute } from "./route.ts";
import { ALREADY_CLAIMED_PROBLEM, ENROLL_PATH, handleEnroll } from "./routes/enroll.ts";
import { ALL_ROUTES } from "./routes/all.ts";
import { handlePeerGreeting } from "./routes/fencing.ts";
import { isRouteAllowedOnOtherMachine } from "./routes/moved.ts";
import type { ApiServices } from "./services.ts";

/** These routes need no role, because each authenticates the request itself. */
const ROUTES_WITHOUT_ROLE = [
  { method: "POST", path: ENROLL_PATH, role: "none", run: handleEnroll },
  { method: "POST", path: RESTORE_PEER_CHECK_PATH, role: "none", run: handlePeerGreeting },
] as const;

/** Creates the API's request handler. `handle` never rejects. */
export function createApi(services: ApiServices): { readonly handle: RequestHandler } {
  const findRoute = createRouteFinder([...ALL_ROUTES, ...ROUTES_WITHOUT_ROLE]);

  function dispatch(request: RequestHead, context: RequestContext): HttpResponse | Promise<HttpResponse> {
    // A peer announcement is authenticated by its body, not by a client certificate.
    const isGreeting = request.method === "POST" && request.path === RESTORE_PEER_CHECK_PATH;
    const found = (isGreeting ? undefined : refuseCaller(context.caller, services, request)) ?? findRoute(request);
    if (found instanceof Problem) return found;
    const { route, params } = found;
    if (route.role === "none") {
      const dryRun = checkDryRun(route, request.query);
      return dryRun.ok ? route.run(services, request, context) : dryRun.error;
    }
    return route.role === "sender"
      ? runSenderRoute(services, route, request, context, params)
      : runRoute(services, route, request, context, params);
  }

  return {
    async handle(request, context) {
      let response: HttpResponse;
      try {
        response = await dispatch(request, context);
      } catch (thrown) {
        response = exceptionResponse(thrown);
      }
      // A refused or failed request may still have changed something, so the cached status is dropped for those too.
      if (request.method !== "GET" && request.method !== "HEAD") services.status.outdate();
      const { status, headers, body } = response;
      return { status, headers: { "corium-version": services.version, ...headers }, body };
    },
  };
}

const describeDatabaseError = ({ code }: { readonly code: string }): string =>
  code === "SQLITE_FULL"
    ? "the disk that holds the state is full, so that nothing can be recorded (SQLITE_FULL): make room in /var/lib/corium"
    : `the state database can't be used (${code})`;

/** Builds the response for a failed audit write. The caller must still learn whether the request was executed. */
function auditFailureResponse(response: HttpResponse, isDryRun: boolean, thrown: unknown): Problem {
  if (!isSqliteError(thrown)) throw thrown;
  const { error, operation } = response instanceof Problem ? response.said : {};
  const summary = error ?? (isDryRun ? "nothing was changed" : "what was asked for was done");
  return problem(
    503,
    `${summary}; it is not in the audit: ${describeDatabaseError(thrown)}; Kubernetes keeps running`,
    {
      reason: "state",
      ...(operation === undefined ? {} : { operation }),
    },
  );
}

function exceptionResponse(thrown: unknown): Problem {
  if (isSqliteError(thrown)) {
    return problem(503, `${describeDatabaseError(thrown)}; Kubernetes keeps running`, { reason: "state" });
  }
  return logUnexpectedError(thrown);
}

/** Checks the caller before routing, so that an unauthenticated client cannot find out which routes exist. */
function refuseCaller(caller: Caller, services: ApiServices, { method, path }: RequestHead): Problem | undefined {
  switch (caller.kind) {
    case "local":
    case "operator":
      return undefined;
    case "sender":
      if (`${path}/`.startsWith(`${BACKUP_STORE_ROUTE}/`)) return undefined;
      return problem(403, `a sender of backups may use ${BACKUP_STORE_ROUTE}, and nothing else`, { reason: "role" });
    case "unclaimed":
      if (services.stateProblem !== undefined) {
        return problem(503, `${formatErrorForResponse(services.stateProblem)}; nobody can be let in until then`, {
          reason: services.stateProblem.code,
        });
      }
      if (method === "POST" && path === ENROLL_PATH) return undefined;
      return problem(409, "claim first: nobody owns this node yet; run `cctl enroll`", { reason: "claim-first" });
    case "undecided":
      return problem(503, formatErrorForResponse(caller.error), { reason: caller.error.code });
    case "refused":
      // Enrolling a claimed node has its own error, so that the user does not look for a typo in the claim code.
      if (path === ENROLL_PATH) return ALREADY_CLAIMED_PROBLEM;
      return problem(401, formatErrorForResponse(caller.error), { reason: caller.error.code });
    case "no-role":
      return problem(
        403,
        `the certificate of ${caller.name} (${caller.fingerprint}) names no role; issue one with \`cctl pki issue --role readonly|operator|admin\``,
        { reason: "no-role" },
      );
  }
}

/** Refuses a route that the node cannot serve at the moment, whoever calls. */
function refuseIfUnavailable(services: ApiServices, route: Route | BackupSenderRoute): Problem | undefined {
  if (services.stateProblem !== undefined && route.needsNoState !== true) {
    return problem(503, formatErrorForResponse(services.stateProblem), { reason: services.stateProblem.code });
  }
  if (services.otherBoard !== undefined && !isRouteAllowedOnOtherMachine(route)) {
    return problem(409, formatErrorForResponse(machineChangeError(services.otherBoard)), { reason: "other-board" });
  }
  return undefined;
}

/**
 * Runs a route for a node that sends backups. These requests are not audited, or that node could fill the state
 * partition.
 */
async function runSenderRoute(
  services: ApiServices,
  route: BackupSenderRoute,
  { header, query }: RequestHead,
  context: RequestContext,
  params: Readonly<Record<string, string>>,
): Promise<HttpResponse> {
  if (context.caller.kind !== "sender") {
    return problem(403, "this is for nodes that send their backups; operators have /v1/backup", { reason: "role" });
  }
  const dryRun = checkDryRun(route, query);
  if (!dryRun.ok) return dryRun.error;
  const refusal = refuseIfUnavailable(services, route) ?? (await refuseDryRunInBody(route, context));
  return refusal ?? route.run({ services, params, header, wire: context, sender: context.caller.name });
}

/**
 * This is longer than every real path. A read-only client chooses the path of its refused requests, and each takes
 * space on the state disk.
 */
const MAX_AUDITED_PATH_LENGTH = 200;

async function runRoute(
  services: ApiServices,
  route: Route,
  request: RequestHead,
  context: RequestContext,
  params: Readonly<Record<string, string>>,
): Promise<HttpResponse> {
  const { caller } = context;
  if (caller.kind !== "local" && caller.kind !== "operator") {
    return problem(401, "not authorised", { reason: "no-certificate" });
  }
  if (caller.kind === "operator" && caller.isOfNewCa === true) await services.apply.greet(context.connection);
  const { path, query, header } = request;
  const isChange = route.method !== "GET";
  let auditOutcome = "done";
  const respond = async (): Promise<HttpResponse> => {
    if (!roleSatisfies(caller.role, route.role)) {
      return problem(403, `this needs the role ${route.role}, and the certificate has ${caller.role}`, {
        reason: "role",
      });
    }
    const dryRun = checkDryRun(route, query);
    if (!dryRun.ok) return dryRun.error;
    const refusal = refuseIfUnavailable(services, route) ?? (await refuseDryRunInBody(route, context));
    if (refusal !== undefined) return refusal;
    let body: unknown;
    if (route.body !== undefined) {
      const read = await readJsonBody(request, context, route.body.limitBytes);
      if (!read.ok) return read.error;
      const checked = validateBody(route.body.schema, read.value);
      if (!checked.ok) return checked.error;
      body = checked.value;
    }
    return route.run({
      services,
      params,
      query,
      isDryRun: dryRun.value,
      header,
      body,
      requester: caller.requester,
      role: caller.role,
      wire: context,
      note: (outcome) => void (auditOutcome = outcome),
      isStillAllowed: () => {
        const current = context.recheck();
        return (current.kind === "local" || current.kind === "operator") && roleSatisfies(current.role, route.role);
      },
    });
  };
  const response = await respond();
  if (!isChange) return route.hasEtag === true ? notModifiedIfCached(header, response) : response;
  if (services.stateProblem === undefined) {
    const requested = readDryRun(query);
    const isDryRun = requested.ok && requested.value;
    const outcome = response instanceof Problem ? (response.said.reason ?? "refused") : auditOutcome;
    try {
      services.state.audit.add({
        atMs: services.host.clock.nowMs(),
        requester: caller.requester,
        route: `${route.method} ${path.slice(0, MAX_AUDITED_PATH_LENGTH)}${isDryRun ? "?dryRun" : ""}`,
        status: response.status,
        outcome,
      });
    } catch (thrown) {
      return auditFailureResponse(response, isDryRun, thrown);
    }
  }
  return response;
}
