/** The API as a Hono app. Each route is registered with the middleware that its declaration asks for. */
import { type Handler, Hono } from "hono";
import { TrieRouter } from "hono/router/trie-router";

import { MEDIA_PROOF_PATH } from "../../lib/pki/media-proof.ts";
import { RESTORE_PEER_CHECK_ROUTE } from "../restore/peer-message.ts";
import { audit, exceptionToResponse } from "./audit.ts";
import { authMiddleware, callerHasRole, requireRole } from "./authorize.ts";
import { notModifiedIfCached } from "./etag.ts";
import {
  type ApiHonoEnv,
  dryRunMiddleware,
  jsonBodyMiddleware,
  urlParsingMiddleware,
  requireRouteAvailable,
  respond,
} from "./middleware.ts";
import { problem } from "./problem.ts";
import type { BackupStoreUploaderRoute, Route } from "./route.ts";
import { AUTHENTICATED_ROUTES } from "./routes/all.ts";
import { ENROLL_URL_PATH, handleNodeClaimRequest } from "./routes/enroll.ts";
import { handleRestorePeerCheck } from "./routes/fencing.ts";
import { mediaProofClockMiddleware } from "./routes/media.ts";
import type { ApiServices } from "./services.ts";

/** These routes need no role, because each authenticates the request itself. */
const ROUTES_WITHOUT_ROLE = [
  { method: "POST", path: ENROLL_URL_PATH, run: handleNodeClaimRequest },
  { method: "POST", path: RESTORE_PEER_CHECK_ROUTE, run: handleRestorePeerCheck },
] as const;

export function createApi(services: ApiServices): Hono<ApiHonoEnv> {
  // By default, Hono first tries to compile the routes into one regular expression, which fails for this API.
  const app = new Hono<ApiHonoEnv>({ router: new TrieRouter() });
  app.use(async (c, next) => {
    await next();
    c.res.headers.set("corium-version", services.version);
    // A refused or failed request may still have changed something, so the cached status is dropped for those too.
    if (c.req.method !== "GET" && c.req.method !== "HEAD") services.status.invalidate();
  });
  app.post(MEDIA_PROOF_PATH, mediaProofClockMiddleware(services));
  app.use(authMiddleware(services), urlParsingMiddleware);

  for (const route of ROUTES_WITHOUT_ROLE) {
    app.post(route.path, dryRunMiddleware(route), async (c) => respond(c, await route.run(services, c.req, c.env)));
  }
  for (const route of AUTHENTICATED_ROUTES) {
    app.on(
      route.method,
      route.path,
      audit(services, route),
      requireRole(services, route),
      dryRunMiddleware(route),
      requireRouteAvailable(services, route),
      jsonBodyMiddleware(route),
      route.role === "sender" ? runSenderRoute(services, route) : runRoute(services, route),
    );
  }

  // Hono runs handlers in order, so these are reached only if no route has the request's method.
  const byPath = Map.groupBy([...AUTHENTICATED_ROUTES, ...ROUTES_WITHOUT_ROLE], ({ path }) => path);
  for (const [path, routes] of byPath) {
    const methods = routes.map(({ method }) => method);
    const allow = [...methods, ...(methods.includes("GET") ? ["HEAD"] : [])].join(", ");
    app.all(path, (c) =>
      respond(c, problem(405, `method not allowed; this route accepts ${allow}`, { reason: "method" }, { allow })),
    );
  }
  // This response has no reason code, which is how cctl recognizes a route that an older node lacks.
  app.notFound((c) => respond(c, problem(404, "route not found; /v1/openapi.json lists all routes")));
  app.onError((thrown, c) => respond(c, exceptionToResponse(thrown)));
  return app;
}

function runSenderRoute(services: ApiServices, route: BackupStoreUploaderRoute): Handler<ApiHonoEnv> {
  return async (c) => {
    const header = (name: string): string | undefined => c.req.header(name);
    const { sender } = c.var;
    return respond(c, await route.run({ services, params: c.req.param(), header, requestContext: c.env, sender }));
  };
}

function runRoute(services: ApiServices, route: Route): Handler<ApiHonoEnv> {
  return async (c) => {
    const { requester, role } = c.var.operator;
    const response = await route.run({
      services,
      params: c.req.param(),
      query: c.var.url.searchParams,
      isDryRun: c.var.isDryRun,
      header: (name) => c.req.header(name),
      body: c.var.body,
      requester,
      role,
      requestContext: c.env,
      note: (outcome) => c.set("auditOutcome", outcome),
      isStillAllowed: () => callerHasRole(c.env.recheck(), route.role),
    });
    const isCacheable = route.method === "GET" && route.hasEtag === true;
    return respond(c, isCacheable ? notModifiedIfCached(c.req.header("if-none-match"), response) : response);
  };
}
