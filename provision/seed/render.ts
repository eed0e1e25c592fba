/**
 * Renders a seed's interfaces as networkd files. Like those for `ip=`, they belong to the machine and not to the document,
 * so no apply, upgrade or drift check touches them.
 */
import { getIpFamily } from "../../config/ip.ts";
import { isMacAddress } from "../../config/names.ts";
import type { RenderedFile } from "../../lib/core/rendered.ts";
import { err, ok, type Result } from "../../lib/core/result.ts";
import {
  CONSOLE_LINK_FILE_PREFIX,
  NETWORKD_DIRECTORY,
  NETWORKD_FILE_PREFIX,
  renderNetworkdFiles,
} from "../../render/network.ts";
import { isPhysicalNic, type NetworkLink } from "../machine/facts.ts";
import { linkMatchesId } from "../network/parse.ts";
import type { SeedInterface } from "./network-config.ts";

/** networkd uses the first file that matches, and this prefix sorts after the document's files and before DHCP (80-). */
export const SEED_LINK_FILE_PREFIX = "60-corium-seed-";
/** A seed's routes rank after the document's (100) and before those from DHCP (1024). */
const BASE_ROUTE_METRIC = 512;

/** Returns true for the networkd files that make a machine reachable: the document's links, the console's and the seed's. */
export const isUplinkFileName = (name: string): boolean =>
  [NETWORKD_FILE_PREFIX, CONSOLE_LINK_FILE_PREFIX, SEED_LINK_FILE_PREFIX].some((prefix) => name.startsWith(prefix));

export function renderSeedLinkFiles(
  interfaces: readonly SeedInterface[],
  links: readonly NetworkLink[],
): Result<readonly RenderedFile[], string> {
  const nics = links.filter(isPhysicalNic);
  const filesByNic = new Map<NetworkLink, readonly RenderedFile[]>();
  for (const [index, entry] of interfaces.entries()) {
    const isByMac = isMacAddress(entry.match);
    // A seed for another image calls the only interface eth0 or ens3, whatever its name is here.
    const isOnlyChoice = !isByMac && interfaces.length === 1 && nics.length === 1;
    const matching = isOnlyChoice ? nics : nics.filter((nic) => matchesInterface(nic, entry.match));
    if (matching.length === 0 || (matching.length > 1 && entry.addresses.length > 0)) {
      const available = nics.map(({ name, mac }) => `${name} (${mac})`).join(", ");
      return err(`${entry.match} must match exactly one of the interfaces ${available}`);
    }
    for (const nic of matching) {
      if (filesByNic.has(nic)) return err(`two entries match the interface ${nic.name}`);
      filesByNic.set(nic, renderInterface({ ...entry, match: isByMac ? entry.match : nic.name }, index));
    }
  }
  return ok([...filesByNic.values()].flat());
}

function matchesInterface(nic: NetworkLink, match: string): boolean {
  const pattern = match.replaceAll(".", "\\.").replaceAll("?", ".").replace(/\*+/g, ".*");
  return linkMatchesId(nic, match) || new RegExp(`^${pattern}$`).test(nic.name);
}

function renderInterface(entry: SeedInterface, index: number): readonly RenderedFile[] {
  const { match, addresses, dhcp4, mtu } = entry;
  // Router advertisements stay on unless the seed has a static IPv6 address, as on an interface without any settings.
  const dhcp6 = entry.dhcp6 || addresses.every((address) => getIpFamily(address) === 4);
  const routes = entry.routes.map(({ to, via, metric = index }) => ({
    to,
    ...(via !== undefined && { via }),
    metric: BASE_ROUTE_METRIC + metric,
  }));
  const link = { match, addresses: [...addresses], dhcp4, dhcp6, gateway: [], routes, optional: false };
  // The DNS servers belong to the link, so the document's dns.servers replace them as they do those from DHCP.
  const dnsLines = [
    ...entry.dnsServers.map((server) => `DNS=${server}`),
    ...entry.searchDomains.map((domain) => `Domains=${domain}`),
  ];
  return renderNetworkdFiles({ links: [{ ...link, ...(mtu !== undefined && { mtu }) }] }).map((file) => ({
    ...file,
    path: `${NETWORKD_DIRECTORY}/${SEED_LINK_FILE_PREFIX}${match}.network`,
    content: file.content
      .replace(/^#.*/, "# Written by corium from the seed's network-config.")
      .replace("[Network]", ["[Network]", ...dnsLines].join("\n")),
  }));
}
