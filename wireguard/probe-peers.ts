/** Inspects and probes WireGuard peers, and updates the endpoints whose DNS names have changed. */
import type { Host } from "../lib/core/ports.ts";
import {
  hasEndpointIpChanged,
  nextEndpointAddress,
  parseAhosts,
  buildWgSetEndpointArgv,
  findStaleWireguardEndpoints,
} from "./endpoints.ts";
import type { WireguardInterfaceStatus } from "./model.ts";
import { parseWgDump } from "./parse.ts";
import { findWireguardPeerStatus } from "./peers.ts";
import type { OverlayWatchState, WireguardPingRequest, WatchedOverlay } from "./watch.ts";
import { hasUnansweredTraffic, pingArgv, findWireguardPeerWatchState } from "./watch.ts";

/** Reads all of the kernel's WireGuard interfaces. Returns an empty list if `wg` fails. */
export async function readWireguardInterfaces(host: Host): Promise<readonly WireguardInterfaceStatus[]> {
  const dump = await host.exec({ argv: ["wg", "show", "all", "dump"], timeoutMs: 10_000 });
  return parseWgDump(dump.exitCode === 0 ? dump.stdout : "");
}

/**
 * Pings a peer and returns whether it replied, in about ten seconds at most. Returns undefined if the result is
 * inconclusive, as when small packets get no reply either.
 */
export async function pingWireguardPeer(
  host: Host,
  { kind, target, overlay, bytes }: WireguardPingRequest,
): Promise<boolean | undefined> {
  const isAnswered = async (argv: readonly string[]): Promise<boolean | undefined> => {
    const result = await host.exec({ argv, timeoutMs: 10_000 });
    return result.exitCode === null ? undefined : result.exitCode === 0;
  };
  if (kind === "ping") return isAnswered(pingArgv(target));
  const full = pingArgv(target, { device: overlay, bytes });
  if ((await isAnswered(full)) === true) return true;
  if ((await isAnswered(pingArgv(target, { device: overlay }))) !== true) return undefined;
  // Try full-size packets once more, because the first two may have been lost by chance.
  return isAnswered(full);
}

/**
 * Updates the endpoint of each silent peer whose DNS name now has another address, and returns a message for each move.
 * It leaves the netdev alone, because changing that would drop all sessions. Call it about every 30 seconds.
 */
export async function refreshPeerEndpoints(
  host: Host,
  specs: readonly Pick<WatchedOverlay, "name" | "peers">[],
  interfaces: readonly WireguardInterfaceStatus[],
  memory: OverlayWatchState = [],
): Promise<readonly string[]> {
  const moves: string[] = [];
  for (const stale of findStaleWireguardEndpoints(specs, interfaces, host.clock.nowMs() / 1000)) {
    const status = findWireguardPeerStatus(interfaces, stale.name, stale.publicKey);
    const resolved = await host.exec({ argv: ["getent", "ahosts", stale.host], timeoutMs: 10_000 });
    const addresses = resolved.exitCode === 0 ? parseAhosts(resolved.stdout) : [];
    const next = nextEndpointAddress(stale.address, addresses);
    if (next === undefined || status === undefined) continue;
    const hasMoved = hasEndpointIpChanged(stale.address, addresses);
    // An idle peer is left alone. One that does not respond is tried at its next address.
    if (!hasMoved && !hasUnansweredTraffic(findWireguardPeerWatchState(memory, stale.name, stale.publicKey), status))
      continue;
    const set = await host.exec({ argv: buildWgSetEndpointArgv(stale, next), timeoutMs: 10_000 });
    if (set.exitCode === 0 && hasMoved)
      moves.push(`overlay ${stale.name}: peer ${stale.host} moved from ${stale.address} to ${next}`);
  }
  return moves;
}
