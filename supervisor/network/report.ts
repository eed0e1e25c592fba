/** Describes the node's interfaces to the site's network. */
import type { NetworkAnswer } from "../../api/network.ts";
import type { Host } from "../../lib/core/ports.ts";
import { isPhysicalNic, isVirtualUplink, type NetworkState } from "../../provision/machine/facts.ts";
import { readDnsServers } from "./dns.ts";
import { parseLinkDnsServers } from "./parse.ts";

/** The names of the interfaces on which the console's key `e` does something else than set an address. */
interface ConsoleMarks {
  readonly inDocument: readonly string[];
  readonly acceptingLease: readonly string[];
  readonly leased: string | undefined;
}

/** Returns how often the link has lost its carrier since the boot. */
export async function readCarrierLosses({ files }: Host, name: string): Promise<number | undefined> {
  const text = await files.readText(`/sys/class/net/${name}/carrier_down_count`);
  return text.ok && /^\d+$/.test(text.value.trim()) ? Number(text.value) : undefined;
}

export async function readNetworkReport(
  host: Host,
  { links, routes }: NetworkState,
  marks: ConsoleMarks,
): Promise<NetworkAnswer> {
  const resolved = await host.exec({ argv: ["resolvectl", "dns"], timeoutMs: 5_000 });
  const dnsByLink = parseLinkDnsServers(resolved.stdout);
  const shown = links.filter((link) => isPhysicalNic(link) || isVirtualUplink(link));
  const losses = await Promise.all(shown.map(({ name }) => readCarrierLosses(host, name)));
  const interfaces = shown.map(({ name, kind = "physical", mac, hasCarrier, addresses }, at) => ({
    name,
    kind,
    mac,
    hasCarrier,
    ...(losses[at] !== undefined && { carrierLosses: losses[at] }),
    addresses: addresses
      .filter(({ scope }) => scope === "global")
      .map(({ address, prefix, isDynamic }) => ({ address: `${address}/${prefix}`, isDynamic })),
    gateways: routes
      .filter(({ device, destination }) => device === name && destination === "default")
      .flatMap(({ gateway }) => gateway ?? []),
    ...(resolved.exitCode === 0 && { dnsServers: dnsByLink.get(name) ?? [] }),
    ...(marks.inDocument.includes(name) && { isInDocument: true as const }),
    ...(marks.acceptingLease.includes(name) && { consoleLease: "possible" as const }),
    ...(marks.leased === name && { consoleLease: "added" as const }),
  }));
  return { interfaces, dnsServers: await readDnsServers(host) };
}
