import { includesRole } from "../../lib/core/operator-role.ts";
import { isSqliteError } from "../../state/sqlite.ts";
import { heldError } from "../node/board-hold.ts";
import { GREETING_PATH } from "../restore/greeting.ts";
import type { Asked } from "./asked.ts";
import { checkBody, readJsonBody } from "./body.ts";
import type { Caller } from "./caller.ts";
import { STORE_PATH } from "../../api/backup.ts";
import { checkDryRun, readDryRun, refuseDryRunInBody } from "./dry-run.ts";
import { unlessHeld } from "./etag.ts";
import { routeFinder } from "./find-route.ts";
import { type Handle, unexpected, type Wire } from "./http-server.ts";
import type { Outgoing } from "./outgoing.ts";
import { Problem, problem, sentence } from "./problem.ts";
import type { Route, SenderRoute } from "./route.ts";
import { CLAIMED, ENROLL_PATH, enroll } from "./routes/enroll.ts";
import { ALL_ROUTES } from "./routes/all.ts";
import { greeting } from "./routes/former.ts";
import { isOpenOnOtherBoard } from "./routes/moved.ts";
import type { ApiServices } from "./services.ts";

/** They have checks of their own in the place of a role. */
const OPEN_ROUTES = [
  { method: "POST", path: ENROLL_PATH, role: "none", run: enroll },
  { method: "POST", path: GREETING_PATH, role: "none", run: greeting },
] as const;

/** `handle` never rejects. */
export function createApi(services: ApiServices): { readonly handle: Handle } {
  const findRoute = routeFinder([...ALL_ROUTES, ...OPEN_ROUTES]);

  function answer(asked: Asked, wire: Wire): Outgoing | Promise<Outgoing> {
    // Its body says who sends it.
    const isGreeting = asked.method === "POST" && asked.path === GREETING_PATH;
    const found = (isGreeting ? undefined : refuseCaller(wire.caller, services, asked)) ?? findRoute(asked);
    if (found instanceof Problem) return found;
    const { route, params } = found;
    if (route.role === "none") {
      const dryRun = checkDryRun(route, asked.query);
      return dryRun.ok ? route.run(services, asked, wire) : dryRun.error;
    }
    return route.role === "sender"
      ? runForSender(services, route, asked, wire, params)
      : runRoute(services, route, asked, wire, params);
  }

  return {
    async handle(asked, wire) {
      let outgoing: Outgoing;
      try {
        outgoing = await answer(asked, wire);
      } catch (thrown) {
        outgoing = failed(thrown);
      }
      // Also after a refusal or a failure: something may have been done before it.
      if (asked.method !== "GET" && asked.method !== "HEAD") services.status.outdate();
      const { status, headers, body } = outgoing;
      return { status, headers: { "corium-version": services.version, ...headers }, body };
    },
  };
}

const saysOf = ({ code }: { readonly code: string }): string =>
  code === "SQLITE_FULL"
    ? "the disk that holds the state is full, so that nothing can be recorded (SQLITE_FULL): make room in /var/lib/corium"
    : `the state database can't be used (${code})`;

/** The answer when the audit can't be written: the caller must still learn whether the request was carried out. */
function unaudited(answer: Outgoing, isDryRun: boolean, thrown: unknown): Problem {
  if (!isSqliteError(thrown)) throw thrown;
  const { error, operation } = answer instanceof Problem ? answer.said : {};
  const what = error ?? (isDryRun ? "nothing was changed" : "what was asked for was done");
  return problem(503, `${what}; it is not in the audit: ${saysOf(thrown)}; Kubernetes keeps running`, {
    reason: "state",
    ...(operation === undefined ? {} : { operation }),
  });
}

function failed(thrown: unknown): Problem {
  if (isSqliteError(thrown)) {
    return problem(503, `${saysOf(thrown)}; Kubernetes keeps running`, { reason: "state" });
  }
  return unexpected(thrown);
}

/** Before the route is even looked for: strangers learn nothing of what there is. */
function refuseCaller(caller: Caller, services: ApiServices, { method, path }: Asked): Problem | undefined {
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
      if (path === ENROLL_PATH) return CLAIMED;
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
function refuseUnfit(services: ApiServices, route: Route | SenderRoute): Problem | undefined {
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
  { header, query }: Asked,
  wire: Wire,
  params: Readonly<Record<string, string>>,
): Promise<Outgoing> {
  if (wire.caller.kind !== "sender") {
    return problem(403, "this is for nodes that send their backups; operators have /v1/backup", { reason: "role" });
  }
  const dryRun = checkDryRun(route, query);
  if (!dryRun.ok) return dryRun.error;
  const refusal = refuseUnfit(services, route) ?? (await refuseDryRunInBody(route, wire));
  return refusal ?? route.run({ services, params, header, wire, sender: wire.caller.name });
}

/** Above every real path. Who may only look is refused, but chooses the path, and each refusal takes room on the state disk. */
const AUDITED_PATH = 200;

async function runRoute(
  services: ApiServices,
  route: Route,
  asked: Asked,
  wire: Wire,
  params: Readonly<Record<string, string>>,
): Promise<Outgoing> {
  const { caller } = wire;
  if (caller.kind !== "local" && caller.kind !== "operator") {
    return problem(401, "not authorised", { reason: "no-certificate" });
  }
  if (caller.kind === "operator" && caller.isOfNewCa === true) await services.apply.greet(wire.connection);
  const { path, query, header } = asked;
  const isChange = route.method !== "GET";
  let noted = "done";
  const answer = async (): Promise<Outgoing> => {
    if (!includesRole(caller.role, route.role)) {
      return problem(403, `this needs the role ${route.role}, and the certificate has ${caller.role}`, {
        reason: "role",
      });
    }
    const dryRun = checkDryRun(route, query);
    if (!dryRun.ok) return dryRun.error;
    const refusal = refuseUnfit(services, route) ?? (await refuseDryRunInBody(route, wire));
    if (refusal !== undefined) return refusal;
    let body: unknown;
    if (route.body !== undefined) {
      const read = await readJsonBody(asked, wire, route.body.limitBytes);
      if (!read.ok) return read.error;
      const checked = checkBody(route.body.schema, read.value);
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
      wire,
      note: (outcome) => void (noted = outcome),
      isStillAllowed: () => {
        const now = wire.recheck();
        return (now.kind === "local" || now.kind === "operator") && includesRole(now.role, route.role);
      },
    });
  };
  const response = await answer();
  if (!isChange) return route.hasEtag === true ? unlessHeld(header, response) : response;
  if (services.stateProblem === undefined) {
    const requested = readDryRun(query);
    const isDryRun = requested.ok && requested.value;
    const outcome = response instanceof Problem ? (response.said.reason ?? "refused") : noted;
    try {
      services.state.audit.add({
        atMs: services.host.clock.nowMs(),
        requester: caller.requester,
        route: `${route.method} ${path.slice(0, AUDITED_PATH)}${isDryRun ? "?dryRun" : ""}`,
        status: response.status,
        outcome,
      });
    } catch (thrown) {
      return unaudited(response, isDryRun, thrown);
    }
  }
  return response;
}
