import type { RenderedFile } from "../lib/core/rendered.ts";
import type { StepBase } from "../lib/core/step.ts";

/** A file that holds a single WireGuard key. */
export interface WireguardKeyFile {
  readonly path: string;
  /** The document field that supplies the key. Absent if the node generates the key, which then never leaves it. */
  readonly field?: string;
  /** For a private key, the marker file which shows that this node generated it. */
  readonly generatedMarkerPath?: string;
}

export interface WireguardKeyStep extends StepBase {
  readonly kind: "wireguard:key";
  /** The private key first, then the peers' preshared keys. */
  readonly keys: readonly WireguardKeyFile[];
}

export interface WireguardInterfaceStep extends StepBase {
  readonly kind: "wireguard:interface";
  readonly name: string;
  /** The addresses, in CIDR form, that the interface must have to count as up. */
  readonly addresses: readonly string[];
  readonly mtu?: number;
  readonly netdevPath: string;
  /** The path of each preshared key file, by the peer's public key. */
  readonly sharedKeyPaths: ReadonlyMap<string, string>;
  readonly files: readonly RenderedFile[];
}

export type WireguardStep = WireguardKeyStep | WireguardInterfaceStep;

/** One peer from `wg show all dump`, without its preshared key. */
export interface WireguardPeerStatus {
  readonly publicKey: string;
  readonly endpoint?: string;
  readonly allowedIPs: readonly string[];
  /** The time of the last handshake in Unix seconds. Absent if there never was one. */
  readonly latestHandshake?: number;
  readonly receivedBytes: number;
  readonly sentBytes: number;
}

/** One interface from `wg show all dump`, without its private key. */
export interface WireguardInterfaceStatus {
  readonly name: string;
  readonly publicKey?: string;
  readonly listenPort?: number;
  readonly peers: readonly WireguardPeerStatus[];
}

/** The fields of `networkctl status --json` that show whether an interface is up. */
export interface NetworkctlLinkStatus {
  readonly isUp: boolean;
  readonly isConfigured: boolean;
  readonly mtu: number;
  /** The addresses with their prefix lengths. */
  readonly addresses: readonly string[];
}
