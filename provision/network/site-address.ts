/**
 * Prepares the start of k0s on a node without a recorded address. k0s then takes the first IPv4 address in the order of
 * the interfaces' indexes, or else an IPv6 address, even a link-local one, and keeps it until it restarts.
 */
import type { Document } from "../../config/document.ts";
import { overlayNodeAddress, runsControlPlane } from "../../k0s/addresses.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { pollUntil } from "../../lib/wait/poll.ts";
import { isBmcLink, listGlobalAddresses, type NetworkLink, type NetworkState } from "../machine/facts.ts";
import { NETWORKD, runCommand, SETTLE_MS } from "./hooks.ts";
import { readNetwork } from "./read.ts";
import { describeMissingSiteAddress, listSiteLinks } from "./site.ts";

const POLLING = { intervalMs: 1_000, maxIntervalMs: 5_000 };
const TUNNEL_TIMEOUT_MS = 60_000;

/** Waits without a limit for an address on the site's network, and makes it the one that k0s finds first. */
export async function prepareSiteAddress(
  host: Host,
  document: Document,
  report: (message: string) => void,
): Promise<Result<void, AppError>> {
  // An overlay that provides the node's address has its own wait.
  if (overlayNodeAddress(document) !== undefined) return ok(undefined);
  let lastMessage: string | undefined;
  const network = await pollUntil(
    host.clock,
    POLLING,
    () => readNetwork(host),
    (read) => {
      const message = read.ok ? describeMissingSiteAddress(document, read.value) : read.error.message;
      if (message !== lastMessage) report(message ?? "the node has an address; k0s can start");
      lastMessage = message;
      return message === undefined;
    },
  );
  if (!network.ok) return network;
  for (const link of listLinksBeforeSite(document, network.value)) {
    let done: Result<void, AppError> = ok(undefined);
    if (document.wireguard.some(({ name }) => name === link.name)) {
      report(`recreating ${link.name}, because k0s would take its address as the node's`);
      done = await recreateTunnel(host, link);
    } else if (isBmcLink(link) && runsControlPlane(document)) {
      report(`setting ${link.name} down, because k0s would take the address of this link to the BMC as the node's`);
      done = await runCommand(host, ["ip", "link", "set", "dev", link.name, "down"]);
    }
    if (!done.ok) return done;
  }
  return ok(undefined);
}

function listLinksBeforeSite(document: Document, network: NetworkState): readonly NetworkLink[] {
  const first = listSiteLinks(document, network).find((link) => listGlobalAddresses(link, 4).length > 0);
  return first === undefined ? [] : network.links.slice(0, network.links.indexOf(first));
}

/** A new interface gets the highest index. */
async function recreateTunnel(host: Host, { name }: NetworkLink): Promise<Result<void, AppError>> {
  const deleted = await runCommand(host, ["ip", "link", "delete", "dev", name]);
  if (!deleted.ok) return deleted;
  await host.clock.sleep(SETTLE_MS);
  const reloaded = await runCommand(host, ["systemctl", "reload", NETWORKD]);
  if (!reloaded.ok) return reloaded;
  await pollUntil(host.clock, { ...POLLING, timeoutMs: TUNNEL_TIMEOUT_MS }, async () => {
    const network = await readNetwork(host);
    return network.ok && network.value.links.some((link) => link.name === name && link.addresses.length > 0);
  });
  return ok(undefined);
}
