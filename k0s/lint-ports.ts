/** Parts of k0s that would listen where something else does already: k0s takes the configuration, and one of them never starts. */
import { formatPath, getAt } from "../config/path.ts";
import type { Finding } from "../lib/core/finding.ts";
import { valueAt } from "./merge.ts";

/** Ours: the API of this node listens there on every address. */
const API_PORT = 7443;

interface Listener {
  readonly what: string;
  readonly at: readonly string[];
  readonly port: unknown;
}

const BALANCER = ["spec", "network", "nodeLocalLoadBalancing"];

/** What controllers run, and what each node with pods runs; k0s's own ports where none is given. */
function listenersOf(config: unknown): readonly (readonly Listener[])[] {
  const listener = (what: string, at: readonly string[], usual: number): Listener => ({
    what,
    at,
    port: valueAt(config, at) ?? usual,
  });
  const controllers = [
    listener("the API server", ["spec", "api", "port"], 6443),
    listener("the API that controllers join by", ["spec", "api", "k0sApiPort"], 9443),
    listener("konnectivity", ["spec", "konnectivity", "agentPort"], 8132),
    listener("the administration of konnectivity", ["spec", "konnectivity", "adminPort"], 8133),
  ];
  if (valueAt(config, [...BALANCER, "enabled"]) !== true) return [controllers];
  const proxy = [...BALANCER, valueAt(config, [...BALANCER, "type"]) === "Traefik" ? "traefik" : "envoyProxy"];
  const nodes = [
    listener("node-local load balancing", [...proxy, "apiServerBindPort"], API_PORT),
    listener("node-local load balancing of konnectivity", [...proxy, "konnectivityServerBindPort"], 7132),
  ];
  return [controllers, nodes];
}

/** Where the patch says it, else its nearest part that does. */
function pathIn(patch: unknown, at: readonly string[]): string {
  let length = at.length;
  while (length > 1 && getAt(patch, at.slice(0, length)) === undefined) length--;
  return formatPath(["k0s", "patch", ...at.slice(0, length)]);
}

export function lintPorts(config: unknown, patch: unknown): readonly Finding[] {
  return listenersOf(config).flatMap((listeners) => {
    const taken = new Map<unknown, Listener | undefined>([[API_PORT, undefined]]);
    return listeners.flatMap((one): readonly Finding[] => {
      if (!taken.has(one.port)) {
        taken.set(one.port, one);
        return [];
      }
      const first = taken.get(one.port);
      // Where two ports collide, the one that the patch moved is named.
      const at = first !== undefined && getAt(patch, one.at) === undefined ? first.at : one.at;
      const owner = first?.what ?? "the API of the node";
      return [
        {
          severity: "warning",
          code: "port-taken",
          path: pathIn(patch, at),
          message: `${one.what} would listen on ${String(one.port)}, where ${owner} is`,
          hint: "give another port, for example 7445",
        },
      ];
    });
  });
}
