/**
 * Adds or removes the console's DHCP lease, which makes a node with static addresses reachable after its router was
 * replaced. Both are safe to run again. An apply that changes `links` also removes the lease (apply/console-lease.ts).
 */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { pollUntil } from "../../lib/wait/poll.ts";
import { CONSOLE_LEASE_FILE, NETWORKD_FILE_PREFIX } from "../../render/network.ts";
import { findDefaultRoute, listGlobalAddresses, type NetworkLink, type NetworkState } from "../machine/facts.ts";
import { findLinkById, parseDesiredLinkState } from "../network/parse.ts";
import { readNetwork } from "../network/read.ts";
import { applyConfigPartFiles } from "../parts/change.ts";
import { listNetworkdFiles } from "../seed/set-network.ts";
import { renderConsoleLeaseFile } from "./render.ts";

const LEASE_WAIT = { timeoutMs: 15_000, intervalMs: 1_000 };

export interface ConsoleLease {
  /** The content of the lease's networkd file. */
  readonly content: string;
  /** The name or MAC address of its link. */
  readonly linkId: string;
}

export async function readConsoleLease({ files }: Host): Promise<Result<ConsoleLease | undefined, AppError>> {
  const text = await files.readText(CONSOLE_LEASE_FILE);
  if (!text.ok) return text.error.code === "ENOENT" ? ok(undefined) : text;
  return ok({ content: text.value, linkId: parseDesiredLinkState(text.value).id });
}

export const findLeasedAddress = (link: NetworkLink | undefined): string | undefined =>
  link && listGlobalAddresses(link, 4).find(({ isDynamic }) => isDynamic)?.address;

/**
 * Returns the document's networkd files by the name of their link, for the links that can get a lease. The lease takes
 * the default route, which must not move to another link, because k0s may choose its address and VRRP interface by it.
 */
export async function readLinksThatAcceptLease(
  host: Host,
  network: NetworkState,
): Promise<Result<ReadonlyMap<string, string>, AppError>> {
  const paths = await listNetworkdFiles(host, NETWORKD_FILE_PREFIX);
  if (!paths.ok) return paths;
  const routed = findDefaultRoute(network.routes)?.device;
  const found = new Map<string, string>();
  for (const path of paths.value) {
    const text = await host.files.readText(path);
    if (!text.ok) return text;
    const { id, addresses } = parseDesiredLinkState(text.value);
    const name = findLinkById(network, id)?.name;
    if (name !== undefined && addresses.length > 0 && name === (routed ?? name)) found.set(name, text.value);
  }
  return ok(found);
}

/** Returns the leased address, or undefined if no DHCP server has responded yet. */
export async function addConsoleLease(host: Host, name: string): Promise<Result<string | undefined, AppError>> {
  const network = await readNetwork(host);
  const links = network.ok ? await readLinksThatAcceptLease(host, network.value) : network;
  if (!links.ok) return links;
  const documentFile = links.value.get(name);
  if (documentFile === undefined)
    return fail("conflict", `${name} cannot get a DHCP lease from the console`, {
      hint: "choose the interface that has the document's static address and the default route",
    });
  const written = await applyConfigPartFiles(changeContext(host), [renderConsoleLeaseFile(documentFile)]);
  if (!written.ok) return written;
  const readAddress = async (): Promise<string | undefined> => {
    const now = await readNetwork(host);
    return now.ok ? findLeasedAddress(findLinkById(now.value, name)) : undefined;
  };
  return ok(await pollUntil(host.clock, LEASE_WAIT, readAddress, (address) => address !== undefined));
}

export const removeConsoleLease = (host: Host): Promise<Result<void, AppError>> =>
  applyConfigPartFiles(changeContext(host), [{ path: CONSOLE_LEASE_FILE }]);

/** With the reason `apply`, a late DHCP server would be an error. */
const changeContext = (host: Host) => ({ host, reason: "first-boot", warn: () => undefined }) as const;
