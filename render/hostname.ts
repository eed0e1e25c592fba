import type { Document } from "../config/document.ts";
import type { RenderedFile } from "../lib/core/rendered.ts";

/** These hostnames are defaults that an image or installer gives every machine, so they identify none. */
const genericHostnames = new Set(["", "localhost", "localhost.localdomain", "debian", "corium", "(none)"]);

export const isGenericHostname = (name: string): boolean => genericHostnames.has(name.trim().toLowerCase());

/**
 * Chooses the node's hostname. A generic one is never kept, because two nodes with the same name replace each other in
 * a cluster.
 */
export function chooseHostname(document: Document, current: string, machineId: string): string {
  if (document.node.name !== undefined) return document.node.name;
  return isGenericHostname(current) ? `corium-${machineId.slice(0, 8)}` : current.trim().toLowerCase();
}

/** Maps the hostname to 127.0.1.1, as Debian does, so that it resolves without DNS or an address. */
export const renderEtcHosts = (hostname: string): string =>
  [
    "127.0.0.1 localhost",
    `127.0.1.1 ${hostname.includes(".") ? `${hostname} ${hostname.split(".")[0] ?? hostname}` : hostname}`,
    "::1 localhost ip6-localhost ip6-loopback",
    "ff02::1 ip6-allnodes",
    "ff02::2 ip6-allrouters",
    "",
  ].join("\n");

export const renderHostnameFiles = (hostname: string): readonly RenderedFile[] => [
  { path: "/etc/hostname", mode: 0o644, content: `${hostname}\n` },
  { path: "/etc/hosts", mode: 0o644, content: renderEtcHosts(hostname) },
];
