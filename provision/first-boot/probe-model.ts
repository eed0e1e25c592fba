import type { VrrpAdvertisement } from "../../k0s/vip/parse.ts";
import type { DnsLookupResult } from "../machine/secrets.ts";

/** The results of probing the network, before planning, for conflicts with the cluster that the document describes. */
export interface NetworkConflictProbeResults {
  /** The MAC addresses that respond for the virtual IP. The field is absent if the probe could not run. */
  readonly holders?: readonly string[];
  /**
   * The VRRP advertisements received in four seconds on the virtual IP's link. The field is absent if listening failed.
   */
  readonly heard?: readonly Pick<VrrpAdvertisement, "from" | "virtualRouterId">[];
  /** The resolved addresses of overlay peers that are given by host name. */
  readonly overlayEndpoints?: readonly DnsLookupResult[];
  /**
   * The resolved host names of secret servers. They are resolved only if the document has an overlay that may route to
   * them.
   */
  readonly secretServers?: readonly DnsLookupResult[];
  /** The endpoints, such as `10.0.0.9:6443`, where an API server already responds. */
  readonly responding: readonly string[];
  /** The resolved addresses of cluster.endpoint. The field is absent if the endpoint is an IP address. */
  readonly endpointAddresses?: readonly string[];
}
