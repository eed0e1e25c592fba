/** Formats a site's machines as the peers of its hub. */
import { isWireguardKey } from "../../config/schema/wireguard.ts";
import type { ClusterRecord } from "../store/cluster-record.ts";
import { escapeControlChars } from "./printable.ts";

export interface HubPeer {
  readonly name: string;
  readonly publicKey: string;
  readonly allowedIPs: readonly string[];
}

export const listHubPeers = (machines: ClusterRecord["machines"]): readonly HubPeer[] =>
  Object.entries(machines).flatMap(([name, { hubAddress, hubPublicKey: publicKey = "" }]) =>
    hubAddress !== undefined && isWireguardKey(publicKey) ? { name, publicKey, allowedIPs: [`${hubAddress}/32`] } : [],
  );

/** Returns the peers in the format of wg(8). */
export const formatHubPeers = (clusterName: string, peers: readonly HubPeer[]): string =>
  peers
    .flatMap(({ name, publicKey, allowedIPs }) => [
      "[Peer]",
      `# ${name} of cluster ${clusterName}`,
      `PublicKey = ${publicKey}`,
      `AllowedIPs = ${allowedIPs.join(", ")}`,
      "",
    ])
    .map((line) => `${escapeControlChars(line)}\n`)
    .join("");
