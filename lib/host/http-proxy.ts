/** Decides whether a request uses the proxy. It follows Go's NO_PROXY rules, so that Corium and k0s agree. */
import { BlockList, isIP } from "node:net";
import { networkInterfaces } from "node:os";
import type { ProxySettings } from "../core/ports.ts";

/** Returns the proxy URL for a request, including its password, or undefined if the host is contacted directly. */
export function selectProxyUrl(url: URL, proxy: ProxySettings, networks = localNetworks()): string | undefined {
  const host = url.hostname.replace(/^\[|\]$/g, "");
  if ([...proxy.exceptions, ...networks].some((exception) => matchesException(exception, host))) return undefined;
  return (url.protocol === "https:" ? proxy.https : proxy.http)?.reveal();
}

const localNetworks = (): readonly string[] =>
  Object.values(networkInterfaces()).flatMap((addresses = []) => addresses.flatMap(({ cidr }) => cidr ?? []));

/** Matches a host against one exception without DNS lookups, because there may be no resolver behind a proxy. */
function matchesException(exception: string, host: string): boolean {
  const [address = "", prefix] = exception.split("/");
  const family = isIP(address);
  if (family !== isIP(host)) return false;
  if (family === 0) return host === exception || host.endsWith(exception.startsWith(".") ? exception : `.${exception}`);
  const [type, bits] = family === 4 ? (["ipv4", 32] as const) : (["ipv6", 128] as const);
  const range = new BlockList();
  range.addSubnet(address, Math.min(Number(prefix) >= 0 ? Number(prefix) : bits, bits), type);
  return range.check(host, type);
}
