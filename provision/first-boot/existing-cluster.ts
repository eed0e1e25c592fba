/** Checks that no cluster exists at cluster.endpoint before a node creates one. */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { isHostName, isKubernetesApiResponding, resolveName } from "./probe-network.ts";
import { OPTIONAL_REMOTE_WAIT, type RemoteWait } from "./remote-wait.ts";

/**
 * Silence counts only once the request can leave this machine. The cluster cannot work unless its endpoint resolves, so
 * that wait has no limit. A site may have no gateway, so the wait for a route ends with a warning, which is returned.
 */
export async function checkNoClusterExists(
  host: Host,
  server: string,
  waitFor: RemoteWait,
): Promise<Result<string | undefined, AppError>> {
  const name = new URL(server).hostname.replace(/^\[|\]$/g, "");
  const probe = async (): Promise<"exists" | "unresolved" | "no-route" | "silent"> => {
    // These come before the request, because a name or route that arrives after it would not have been used.
    const addresses = isHostName(name) ? await resolveName(host, name) : [name];
    const routed = await Promise.all(addresses.map((address) => hasRouteTo(host, address)));
    if (await isKubernetesApiResponding(host, server)) return "exists";
    if (addresses.length === 0) return "unresolved";
    return routed.includes(true) ? "silent" : "no-route";
  };
  const found = await waitFor(probe, (outcome, waitedMs) => {
    if (outcome === "unresolved") return `waiting for DNS to resolve ${name} (cluster.endpoint)`;
    if (outcome !== "no-route" || waitedMs >= OPTIONAL_REMOTE_WAIT.ms) return undefined;
    return `waiting up to ${OPTIONAL_REMOTE_WAIT.text} for a route to ${name} (cluster.endpoint)`;
  });
  if (!found.ok) return found;
  if (found.value === "silent") return ok(undefined);
  if (found.value === "no-route")
    return ok(`could not check whether a cluster already exists at ${server}: there is no route to it`);
  return fail(
    "cluster-exists",
    `cluster.endpoint: this cluster already exists: a Kubernetes API server responds at ${server}`,
    { hint: "give this node a join token, or set a different cluster.endpoint to create a new cluster" },
  );
}

const hasRouteTo = async (host: Host, address: string): Promise<boolean> =>
  (await host.exec({ argv: ["ip", "route", "get", address], timeoutMs: 10_000 })).exitCode === 0;
