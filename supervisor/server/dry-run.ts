/** Decides for every route whether a request is a dry run. A request that asks for one never acts, however it asks. */
import { err, ok, type Result } from "../../lib/core/result.ts";
import { bodyErrorResponse } from "./body.ts";
import type { RequestContext } from "./http-server.ts";
import { problem, type ErrorResponse } from "./problem.ts";
import { type RouteDefinition, MAX_SMALL_BODY_BYTES } from "./route.ts";

const invalid = (error: string): Result<never, ErrorResponse> =>
  err(problem(400, `${error}; nothing was changed`, { reason: "invalid-query" }));

/** `?dryRun` without a value means true. Other spellings and other values are refused, not guessed. */
export function parseDryRunParameter(query: URLSearchParams): Result<boolean, ErrorResponse> {
  const other = [...query.keys()].find((key) => key !== "dryRun" && /dry[^a-z]?run/i.test(key));
  if (other !== undefined) return invalid(`unknown query parameter ${other.slice(0, 40)} (did you mean dryRun?)`);
  const [text, ...more] = query.getAll("dryRun");
  if (more.length > 0) return invalid("dryRun is given more than once");
  if (text === undefined || text === "false") return ok(false);
  if (text === "true" || text === "") return ok(true);
  return invalid(`dryRun must be true or false, got ${JSON.stringify(text.slice(0, 40))}`);
}

export type DryRunRoute = Pick<RouteDefinition, "method" | "query" | "dryRunRefusal"> & { readonly path: string };

export const supportsDryRun = ({ query = [] }: Pick<RouteDefinition, "query">): boolean =>
  query.some(({ name }) => name === "dryRun");

const noDryRun = ({ method, path, dryRunRefusal }: DryRunRoute): ErrorResponse =>
  dryRunRefusal ??
  problem(400, `${method} ${path} does not support dry runs; nothing was changed`, { reason: "dry-run" });

/** Refuses a dry run of a route that has none. A GET changes nothing, so it ignores the parameter. */
export function parseDryRunForRoute(
  route: DryRunRoute,
  requested: Result<boolean, ErrorResponse>,
): Result<boolean, ErrorResponse> {
  if (route.method === "GET") return ok(false);
  return requested.ok && requested.value && !supportsDryRun(route) ? err(noDryRun(route)) : requested;
}

/** Matches `dryRun` in JSON, YAML or a form, unless its value is false. */
const DRY_RUN_IN_BODY = /dry[^a-z]?run(?!"? ?[:=] ?"?false\b)/i;

/** A route that takes no body ignores one, and so would act on `{"dryRun": true}`. The schemas of the others refuse that field. */
export async function refuseDryRunInBody(
  route: DryRunRoute & Pick<RouteDefinition, "body" | "bytes">,
  context: Pick<RequestContext, "readBody">,
): Promise<ErrorResponse | undefined> {
  if (route.method === "GET" || route.body !== undefined || route.bytes !== undefined) return undefined;
  const body = await context.readBody(MAX_SMALL_BODY_BYTES);
  if (!body.ok) return bodyErrorResponse(body.error, MAX_SMALL_BODY_BYTES);
  return DRY_RUN_IN_BODY.test(body.value) ? noDryRun(route) : undefined;
}
