/** Reads the machine's interfaces, addresses and routes with `ip`. */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { type Network, parseLinks, parseRoutes, type Route } from "../machine/facts.ts";

export async function readNetwork(host: Host): Promise<Result<Network, AppError>> {
  const links = await readJson(host, ["ip", "-j", "-d", "addr"], parseLinks);
  if (!links.ok) return links;
  const routes: Route[] = [];
  for (const family of [4, 6] as const) {
    const found = await readJson(host, ["ip", "-j", `-${family}`, "route", "show", "table", "main"], (json) =>
      parseRoutes(json, family),
    );
    if (!found.ok) return found;
    routes.push(...found.value);
  }
  return ok({ links: links.value, routes });
}

async function readJson<T>(
  host: Host,
  argv: readonly string[],
  parse: (json: string) => Result<T, AppError>,
): Promise<Result<T, AppError>> {
  const result = await host.exec({ argv, timeoutMs: 10_000 });
  if (result.exitCode !== 0)
    return fail("facts", `${argv.join(" ")} failed: ${result.failure ?? result.stderr.trim()}`);
  return parse(result.stdout);
}
