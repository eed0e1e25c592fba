/**
 * Refuses k0s components whose ports collide. k0s accepts such a configuration, but one of the components never
 * starts.
 */
import type { Document } from "../config/document.ts";
import { formatDocumentPath, getValueAtPath } from "../config/path.ts";
import type { Finding } from "../lib/core/finding.ts";

/** Corium's own API listens on this port on every address. */
const CORIUM_API_PORT = 7443;

interface Listener {
  readonly what: string;
  readonly at: readonly string[];
  readonly port: unknown;
}

const BALANCER = ["spec", "network", "nodeLocalLoadBalancing"];

/**
 * Returns two groups of listeners: those on controllers and those on every node with pods. Unset ports get k0s's
 * defaults.
 */
function listenersOf(config: unknown): readonly (readonly Listener[])[] {
  const listener = (what: string, at: readonly string[], defaultPort: number): Listener => ({
    what,
    at,
    port: getValueAtPath(config, at) ?? defaultPort,
  });
  const controllers = [
    listener("the API server", ["spec", "api", "port"], 6443),
    listener("the controller join API", ["spec", "api", "k0sApiPort"], 9443),
    listener("konnectivity", ["spec", "konnectivity", "agentPort"], 8132),
    listener("the konnectivity admin server", ["spec", "konnectivity", "adminPort"], 8133),
  ];
  if (getValueAtPath(config, [...BALANCER, "enabled"]) !== true) return [controllers];
  const proxy = [...BALANCER, getValueAtPath(config, [...BALANCER, "type"]) === "Traefik" ? "traefik" : "envoyProxy"];
  const nodes = [
    listener("node-local load balancing", [...proxy, "apiServerBindPort"], CORIUM_API_PORT),
    listener("node-local load balancing of konnectivity", [...proxy, "konnectivityServerBindPort"], 7132),
  ];
  return [controllers, nodes];
}

/** Returns the document path of a setting in the patch, or of its nearest parent that the patch contains. */
function pathIn(patch: unknown, at: readonly string[]): string {
  let length = at.length;
  while (length > 1 && getValueAtPath(patch, at.slice(0, length)) === undefined) length--;
  return formatDocumentPath(["k0s", "patch", ...at.slice(0, length)]);
}

export function lintK0sPorts(config: unknown, { role, api, k0s: { patch } }: Document): readonly Finding[] {
  // The owner is undefined for Corium's API. k0s runs neither konnectivity nor the join API on a single node.
  const isListening = (owner: Listener | undefined): boolean =>
    owner === undefined ? api?.enabled !== false : role !== "single" || owner.at.at(-1) === "port";
  return listenersOf(config).flatMap((listeners) => {
    const taken = new Map<unknown, Listener | undefined>([[CORIUM_API_PORT, undefined]]);
    return listeners.flatMap((current): readonly Finding[] => {
      if (!taken.has(current.port)) {
        taken.set(current.port, current);
        return [];
      }
      const first = taken.get(current.port);
      // When two ports collide, the finding points at the one that the patch changed.
      const at = first !== undefined && getValueAtPath(patch, current.at) === undefined ? first.at : current.at;
      const owner = first?.what ?? "the node's Corium API";
      return [
        {
          severity: isListening(first) && isListening(current) ? "error" : "warning",
          code: "port-taken",
          path: pathIn(patch, at),
          message: `${current.what} would listen on port ${String(current.port)}, which is already used by ${owner}`,
          hint: "choose another port, for example 7445",
        },
      ];
    });
  });
}
