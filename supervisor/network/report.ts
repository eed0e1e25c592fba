/** Describes the node's interfaces to the site's network. */
import type { NetworkAnswer } from "../../api/network.ts";
import type { Host } from "../../lib/core/ports.ts";
import { isPhysicalNic, isVirtualUplink, type NetworkState } from "../../provision/machine/facts.ts";
import { readDnsServers } from "./dns.ts";
import { parseLinkDnsServers } from "./parse.ts";

export async function readNetworkReport(
  host: Host,
  { links, routes }: NetworkState,
  namesInDocument: readonly string[],
): Promise<NetworkAnswer> {
  const resolved = await host.exec({ argv: ["resolvectl", "dns"], timeoutMs: 5_000 });
  const dnsByLink = parseLinkDnsServers(resolved.stdout);
  const interfaces = links
    .filter((link) => isPhysicalNic(link) || isVirtualUplink(link))
    .map(({ name, kind = "physical", mac, hasCarrier, addresses }) => ({
      name,
      kind,
      mac,
      hasCarrier,
      addresses: addresses
        .filter(({ scope }) => scope === "global")
        .map(({ address, prefix, isDynamic }) => ({ address: `${address}/${prefix}`, isDynamic })),
      gateways: routes
        .filter(({ device, destination }) => device === name && destination === "default")
        .flatMap(({ gateway }) => gateway ?? []),
      ...(resolved.exitCode === 0 && { dnsServers: dnsByLink.get(name) ?? [] }),
      ...(namesInDocument.includes(name) && { isInDocument: true as const }),
    }));
  return { interfaces, dnsServers: await readDnsServers(host) };
}
