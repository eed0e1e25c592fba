import { Hono } from "hono";

import { includesRole } from "../kit/operator-role.ts";
import { isSqliteError } from "../state/sqlite.ts";
import { heldError } from "../supervisor/node/board-hold.ts";
import { GREETING_PATH } from "../supervisor/restore/greeting.ts";
import { checkBody, readJsonBody } from "./body.ts";
import type { Caller } from "./caller.ts";
import type { OperationId } from "../contract/answers.ts";
import { STORE_PATH } from "../contract/backup.ts";
import type { ErrorBody } from "../contract/wire.ts";
import { unlessHeld } from "./etag.ts";
import { type Handle, ORIGIN, type Wire } from "./http-server.ts";
import { problem, sentence } from "./problem.ts";
import { type Reply, responseOf } from "./reply.ts";
import type { Route, SenderRoute } from "./route.ts";
import { ENROLL_PATH, enroll } from "./routes/enroll.ts";
import { ALL_ROUTES } from "./routes/all.ts";
import { greeting } from "./routes/former.ts";
import { isOpenOnOtherBoard } from "./routes/moved.ts";
import type { ApiServices } from "./services.ts";

/** `handle` never rejects and never answers with a page of the runtime's. */
export function createApi(services: ApiServices): { readonly handle: Handle } {
  const app = new Hono<{ Bindings: Wire }>();

  // Before the door: its body says who sends it.
  app.on("POST", GREETING_PATH, async ({ req, env }) => responseOf(await greeting(services, req.raw, env)));
  app.use(async (context, next) => {
    const refusal = refuseCaller(context.env.caller, services, context.req.method, context.req.path);
    if (refusal === undefined) await next();
    else context.res = refusal;
  });

  app.on("POST", ENROLL_PATH, async ({ req, env }) => responseOf(await enroll(services, req.raw, env)));
  for (const route of ALL_ROUTES) {
    app.on(route.method, route.path, ({ req, env }) =>
      route.role === "sender"
        ? runForSender(services, route, req.raw, env, req.param())
        : runRoute(services, route, req.raw, env, req.param()),
    );
  }
  // After all of them: what is left of a known path is the wrong method.
  const open = [ENROLL_PATH, GREETING_PATH];
  for (const path of new Set([...ALL_ROUTES.map((route) => route.path), ...open])) {
    const allowed = open.includes(path)
      ? ["POST"]
      : ALL_ROUTES.filter((route) => route.path === path).map(({ method }) => method);
    const allow = [...allowed, ...(allowed.includes("GET") ? ["HEAD"] : [])].join(", ");
    app.all(path, () => problem(405, `this route takes ${allow}`, {}, { allow }));
  }
  app.notFound(() => problem(404, "there is no such route; /v1/openapi.json lists all"));
  app.onError((thrown) => failed(thrown));

  // What monitors ask all day, by its whole address: finding it through the router costs as much as answering it.
  const plainReads = new Map<string, Route>(
    ALL_ROUTES.flatMap((route) =>
      route.method === "GET" && route.role !== "sender" && !route.path.includes(":")
        ? [[`${ORIGIN}${route.path}`, route] as const]
        : [],
    ),
  );

  return {
    async handle(request, wire) {
      const { method } = request;
      const read = method === "GET" && wire.caller.kind === "operator" ? plainReads.get(request.url) : undefined;
      let response: Response;
      try {
        response = await (read === undefined ? app.fetch(request, wire) : runRoute(services, read, request, wire, {}));
      } catch (thrown) {
        response = failed(thrown);
      }
      // Also after a refusal or a failure: something may have been done before it.
      if (method !== "GET" && method !== "HEAD") services.status.outdate();
      response.headers.set("corium-version", services.version);
      return response;
    },
  };
}

const saysOf = ({ code }: { readonly code: string }): string =>
  code === "SQLITE_FULL"
    ? "the disk that holds the state is full, so that nothing can be recorded (SQLITE_FULL): make room in /var/lib/corium"
    : `the state database can't be used (${code})`;

/** The answer when the audit can't be written: the caller must still learn whether the request was carried out. */
async function unaudited(response: Response, isDryRun: boolean, thrown: unknown): Promise<Response> {
  if (!isSqliteError(thrown)) throw thrown;
  const { error = `it was answered ${response.status}`, operation } =
    response.status < 400 ? {} : ((await response.json()) as Partial<ErrorBody>);
  const what = response.status >= 400 ? error : isDryRun ? "nothing was changed" : "what was asked for was done";
  return problem(503, `${what}; it is not in the audit: ${saysOf(thrown)}; Kubernetes keeps running`, {
    reason: "state",
    ...(operation === undefined ? {} : { operation }),
  });
}

function failed(thrown: unknown): Response {
  if (isSqliteError(thrown)) {
    return problem(503, `${saysOf(thrown)}; Kubernetes keeps running`, { reason: "state" });
  }
  process.stderr.write(`${thrown instanceof Error ? (thrown.stack ?? thrown.message) : String(thrown)}\n`);
  return problem(500, "something unexpected happened; the journal of corium-apid says what");
}

/** Before the route is even looked for: strangers learn nothing of what there is. */
function refuseCaller(caller: Caller, services: ApiServices, method: string, path: string): Response | undefined {
  switch (caller.kind) {
    case "local":
    case "operator":
      return undefined;
    case "sender":
      if (`${path}/`.startsWith(`${STORE_PATH}/`)) return undefined;
      return problem(403, `a sender of backups may use ${STORE_PATH}, and nothing else`, { reason: "role" });
    case "unclaimed":
      if (services.stateProblem !== undefined) {
        return problem(503, `${sentence(services.stateProblem)}; nobody can be let in until then`, {
          reason: services.stateProblem.code,
        });
      }
      if (method === "POST" && path === ENROLL_PATH) return undefined;
      return problem(409, "claim first: nobody owns this node yet; run `cctl enroll`", { reason: "claim-first" });
    case "undecided":
      return problem(503, sentence(caller.error), { reason: caller.error.code });
    case "refused":
      // Enrolling a claimed node is told apart, so that nobody looks for a mistake in his code.
      if (path === ENROLL_PATH) return problem(409, "this node is claimed already", { reason: "claimed" });
      return problem(401, sentence(caller.error), { reason: caller.error.code });
    case "no-role":
      return problem(
        403,
        `the certificate of ${caller.name} (${caller.fingerprint}) names no role; issue one with \`cctl pki issue --role readonly|operator|admin\``,
        { reason: "no-role" },
      );
  }
}

/** What the node can't do now, for anybody. */
function refuseUnfit(services: ApiServices, route: Route | SenderRoute): Response | undefined {
  if (services.stateProblem !== undefined && route.needsNoState !== true) {
    return problem(503, sentence(services.stateProblem), { reason: services.stateProblem.code });
  }
  if (services.otherBoard !== undefined && !isOpenOnOtherBoard(route)) {
    return problem(409, sentence(heldError(services.otherBoard)), { reason: "other-board" });
  }
  return undefined;
}

/** Not in the audit, with which another node could fill the state partition. */
async function runForSender(
  services: ApiServices,
  route: SenderRoute,
  { headers }: Request,
  wire: Wire,
  params: Readonly<Record<string, string>>,
): Promise<Response> {
  if (wire.caller.kind !== "sender") {
    return problem(403, "this is for nodes that send their backups; operators have /v1/backup", { reason: "role" });
  }
  return (
    refuseUnfit(services, route) ??
    responseOf(await route.run({ services, params, headers, wire, sender: wire.caller.name }))
  );
}

/** Above every real path. Who may only look is refused, but chooses the path, and each refusal takes room on the state disk. */
const AUDITED_PATH = 200;

async function runRoute(
  services: ApiServices,
  route: Route,
  request: Request,
  wire: Wire,
  params: Readonly<Record<string, string>>,
): Promise<Response> {
  const { caller } = wire;
  if (caller.kind !== "local" && caller.kind !== "operator") {
    return problem(401, "not authorised", { reason: "no-certificate" });
  }
  if (caller.kind === "operator" && caller.isOfNewCa === true) await services.apply.greet(wire.connection);
  const { pathname, searchParams: query } = new URL(request.url);
  const isChange = route.method !== "GET";
  let noted = "done";
  const answer = async (): Promise<Reply<OperationId>> => {
    if (!includesRole(caller.role, route.role)) {
      return problem(403, `this needs the role ${route.role}, and the certificate has ${caller.role}`, {
        reason: "role",
      });
    }
    const unfit = refuseUnfit(services, route);
    if (unfit !== undefined) return unfit;
    let body: unknown;
    if (route.body !== undefined) {
      const read = await readJsonBody(request, wire, route.body.limitBytes);
      if (!read.ok) return read.error;
      const checked = checkBody(route.body.schema, read.value);
      if (!checked.ok) return checked.error;
      body = checked.value;
    }
    return route.run({
      services,
      params,
      query,
      headers: request.headers,
      body,
      requester: caller.requester,
      role: caller.role,
      wire,
      note: (outcome) => void (noted = outcome),
      isStillAllowed: () => {
        const now = wire.recheck();
        return (now.kind === "local" || now.kind === "operator") && includesRole(now.role, route.role);
      },
    });
  };
  const response = responseOf(await answer());
  if (!isChange) return route.hasEtag === true ? unlessHeld(request.headers, response) : response;
  if (services.stateProblem === undefined) {
    const isDryRun = query.has("dryRun");
    const outcome = response.status < 400 ? noted : ((await reasonOf(response)) ?? "refused");
    try {
      services.state.audit.add({
        atMs: services.host.clock.nowMs(),
        requester: caller.requester,
        route: `${route.method} ${pathname.slice(0, AUDITED_PATH)}${isDryRun ? "?dryRun" : ""}`,
        status: response.status,
        outcome,
      });
    } catch (thrown) {
      return unaudited(response, isDryRun, thrown);
    }
  }
  return response;
}

async function reasonOf(response: Response): Promise<string | undefined> {
  const body = (await response.clone().json()) as { readonly reason?: string };
  return body.reason;
}
