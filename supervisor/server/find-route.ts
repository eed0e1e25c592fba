/** Matches a request to a route. */
import { TrieRouter } from "hono/router/trie-router";
import { tryDecode } from "hono/utils/url";
import type { RequestHead } from "./request-head.ts";
import { problem, type Problem } from "./problem.ts";

export interface FoundRoute<R> {
  readonly route: R;
  readonly params: Readonly<Record<string, string>>;
}

/** Creates a function that returns the matching route, or a 404 or 405 response. HEAD matches the GET route. */
export function createRouteFinder<R extends { readonly method: string; readonly path: string }>(
  routes: readonly R[],
): (asked: Pick<RequestHead, "method" | "path">) => FoundRoute<R> | Problem {
  const router = new TrieRouter<R>();
  for (const route of routes) router.add("ALL", route.path, route);
  const search = (path: string): readonly FoundRoute<R>[] =>
    router.match("ALL", path)[0].map(([route, params]) => ({
      route,
      params: Object.fromEntries(
        Object.entries(params).map(([name, text]) => [name, tryDecode(String(text), decodeURIComponent)]),
      ),
    }));
  const fixed = new Map(routes.map(({ path }) => [path, search(path)]));
  return ({ method, path }) => {
    const found = fixed.get(path) ?? search(path);
    const match = found.find(({ route }) => route.method === (method === "HEAD" ? "GET" : method));
    if (match !== undefined) return match;
    if (found.length === 0) return problem(404, "there is no such route; /v1/openapi.json lists all");
    const methods = new Set(found.map(({ route }) => route.method));
    const allow = [...methods, ...(methods.has("GET") ? ["HEAD"] : [])].join(", ");
    return problem(405, `this route takes ${allow}`, { reason: "method" }, { allow });
  };
}
