/** What has to be done to a running overlay so that it has the peers of its netdev, and no other peer notices. */
import { maskCidr } from "../config/ip.ts";
import type { PeerStatus } from "./model.ts";

export interface NetdevPeer {
  readonly publicKey: string;
  readonly ranges: readonly string[];
  readonly endpoint: string | undefined;
  readonly keepalive: string;
  readonly keyPath: string | undefined;
}

/** Reads back what render.ts wrote: an undo has the file, and no document. */
export function parseNetdevPeers(netdev: string): readonly NetdevPeer[] {
  const [, ...sections] = netdev.split(/^\[WireGuardPeer\]$/m);
  return sections.map((section) => {
    const values = (key: string): string[] => section.match(new RegExp(`(?<=^${key}=).*\\S`, "gm")) ?? [];
    return {
      publicKey: values("PublicKey")[0] ?? "",
      ranges: values("AllowedIPs").flatMap((line) => line.split(/[, ]+/).map(maskCidr)),
      endpoint: values("Endpoint")[0],
      keepalive: values("PersistentKeepalive")[0] ?? "0",
      keyPath: values("PresharedKeyFile")[0],
    };
  });
}

export const withKey = <P extends { readonly publicKey: string }>(peers: readonly P[], key: string): P | undefined =>
  peers.find(({ publicKey }) => publicKey === key);

const sorted = (ranges: readonly string[]): string => ranges.map(maskCidr).toSorted().join(",");

/**
 * The arguments of `wg set NAME peer KEY`, without the endpoint. Ranges that are right are not set again: the kernel
 * removes them all before it adds the first.
 */
export function peerSettings(peer: NetdevPeer, old: NetdevPeer | undefined, running: PeerStatus | undefined): string[] {
  const isNew = running === undefined;
  return [
    ...(isNew && peer.keyPath !== undefined ? ["preshared-key", peer.keyPath] : []),
    ...(isNew || sorted(running.allowedIPs) !== sorted(peer.ranges) ? ["allowed-ips", sorted(peer.ranges)] : []),
    ...(isNew || old?.keepalive !== peer.keepalive ? ["persistent-keepalive", peer.keepalive] : []),
  ];
}

/**
 * `shown`: `ip -4|-6 route show dev NAME`. networkd's routes to peers are `proto static`, and so are these; those of the
 * kernel and of a CNI stay.
 */
export function routeChanges(name: string, family: 4 | 6, shown: string, peers: readonly NetdevPeer[]): string[][] {
  const routes = (shown.match(/^(?:[\da-f]*[.:]|default ).*/gm) ?? []).map((line) => {
    const [to = ""] = line.replace(/^default/, family === 4 ? "0.0.0.0/0" : "::/0").split(" ");
    const range = maskCidr(to.includes("/") ? to : `${to}/${family === 4 ? 32 : 128}`);
    return { range, isOurs: line.includes(" proto static") && !line.includes(" via ") };
  });
  const wanted = peers.flatMap(({ ranges }) => ranges).filter((range) => range.includes(":") === (family === 6));
  const argv = (verb: string, range: string): string[] => ["ip", "route", verb, range, "dev", name, "proto", "static"];
  return [
    ...wanted.filter((range) => !routes.some((route) => route.range === range)).map((range) => argv("append", range)),
    ...routes.filter(({ range, isOurs }) => isOurs && !wanted.includes(range)).map(({ range }) => argv("del", range)),
  ];
}
