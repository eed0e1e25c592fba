/** Reads the machine's interfaces, addresses and routes with `ip`. */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { type NetworkState, parseIpLinks, parseIpRoutes, type NetworkRoute } from "../machine/facts.ts";

export async function readNetwork(host: Host): Promise<Result<NetworkState, AppError>> {
  const links = await readJson(host, ["ip", "-j", "-d", "addr"], parseIpLinks);
  if (!links.ok) return links;
  const routes: NetworkRoute[] = [];
  for (const family of [4, 6] as const) {
    const found = await readJson(host, ["ip", "-j", `-${family}`, "route", "show", "table", "main"], (json) =>
      parseIpRoutes(json, family),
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
