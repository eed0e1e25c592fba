/** Which way one request takes: the rules of NO_PROXY as Go has them, so that Corium and k0s agree. */
import { BlockList, isIP } from "node:net";
import { networkInterfaces } from "node:os";
import type { Proxy } from "../core/ports.ts";

/** The address of the proxy, with its password; undefined for a host that is called directly. */
export function proxyFor(url: URL, proxy: Proxy, networks = ownNetworks()): string | undefined {
  const host = url.hostname.replace(/^\[|\]$/g, "");
  if ([...proxy.exceptions, ...networks].some((exception) => covers(exception, host))) return undefined;
  return (url.protocol === "https:" ? proxy.https : proxy.http)?.reveal();
}

const ownNetworks = (): readonly string[] =>
  Object.values(networkInterfaces()).flatMap((addresses = []) => addresses.flatMap(({ cidr }) => cidr ?? []));

/** No name is looked up: behind a proxy there may be nobody to ask. */
function covers(exception: string, host: string): boolean {
  const [address = "", prefix] = exception.split("/");
  const family = isIP(address);
  if (family !== isIP(host)) return false;
  if (family === 0) return host === exception || host.endsWith(exception.startsWith(".") ? exception : `.${exception}`);
  const [type, bits] = family === 4 ? (["ipv4", 32] as const) : (["ipv6", 128] as const);
  const range = new BlockList();
  range.addSubnet(address, Math.min(Number(prefix) >= 0 ? Number(prefix) : bits, bits), type);
  return range.check(host, type);
}
