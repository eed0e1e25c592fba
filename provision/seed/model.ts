/** What a seed's network-config says about an interface, in either version of the format. */
import type { NetworkdSetting } from "../../render/network.ts";

export interface SeedRoute {
  readonly to: string;
  readonly via?: string | undefined;
  readonly metric?: number | undefined;
  readonly isOnLink?: boolean | undefined;
}

export interface SeedInterface {
  /** The line at which its entry begins. */
  readonly line?: number | undefined;
  /** A MAC address, or a name that may have wildcards. */
  readonly match: string;
  readonly addresses: readonly string[];
  readonly dhcp4: boolean;
  readonly dhcp6: boolean;
  readonly acceptsRouterAdvertisements?: boolean | undefined;
  /** The metrics of the routes from DHCP and router advertisements, by IP family. */
  readonly dhcpMetrics?: Readonly<Record<4 | 6, number | undefined>>;
  readonly routes: readonly SeedRoute[];
  readonly mtu: number | undefined;
  readonly dnsServers: readonly string[];
  readonly searchDomains: readonly string[];
  readonly isOptional?: boolean | undefined;
  /** The settings for which a document's link has no field. */
  readonly settings?: readonly NetworkdSetting[];
}

export interface SeedInterfaces {
  readonly interfaces: readonly SeedInterface[];
  /** False if an interface was skipped, because it is invalid or not a physical one. */
  readonly isComplete: boolean;
}

export const getsAddress = ({ addresses, dhcp4, dhcp6, acceptsRouterAdvertisements }: SeedInterface): boolean =>
  addresses.length > 0 || dhcp4 || dhcp6 || acceptsRouterAdvertisements === true;

export const withLineNumber = (line: number | undefined, message: string): string =>
  line === undefined ? message : `line ${line}: ${message}`;
