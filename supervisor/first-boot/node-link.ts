/**
 * Binds a document to the network interface that its plan showed, and waits for the network before the first boot
 * chooses the node's address. The installer copies the database, so the record still holds after the reboot.
 */
import { z } from "zod";
import type { FirstBootNetwork } from "../../api/wire.ts";
import type { Document } from "../../config/document.ts";
import { overlayNodeAddress } from "../../k0s/addresses.ts";
import { parseJson } from "../../lib/core/json.ts";
import { sha256Of } from "../../lib/core/sha256.ts";
import { describeOptionalNetworkWait, describeRequiredNetworkWait } from "../../provision/first-boot/network-wait.ts";
import {
  findMainLink,
  findVrrpLink,
  isInVirtualIpSubnet,
  selectNodeAddresses,
} from "../../provision/machine/addresses.ts";
import { isPhysicalNic, listGlobalAddresses, type NetworkState } from "../../provision/machine/facts.ts";
import { findLinkById } from "../../provision/network/parse.ts";
import { getLinkId } from "../../render/network.ts";
import { lintRequestedAddresses } from "../../provision/machine/address-lint.ts";
import { readNetwork } from "../../provision/network/read.ts";
import { findLinkByHints, findRequiredFamily, withPreferredLink } from "../../provision/network/site.ts";
import type { NodeStateStore } from "../../state/open.ts";
import type { BootstrapServices } from "./bootstrap-services.ts";

const recordSchema = z.object({ sha256: z.string(), link: z.string() });

/** Call this before writing the document. `link` is undefined if the sender confirmed no plan. */
export function recordConfirmedLink({ meta }: NodeStateStore, documentText: string, link: string | undefined): void {
  if (link === undefined) meta.remove("confirmed-link");
  else meta.set("confirmed-link", JSON.stringify({ sha256: sha256Of(documentText), link }));
}

export function readConfirmedLink({ meta }: NodeStateStore, documentSha256: string): string | undefined {
  const record = recordSchema.safeParse(parseJson(meta.get("confirmed-link") ?? "")).data;
  return record?.sha256 === documentSha256 ? record.link : undefined;
}

/** Describes the link that gives the node its address or, if an overlay does that, the link that VRRP runs on. */
export function describeNodeLink(document: Document, network: NetworkState): FirstBootNetwork | undefined {
  const { nodeIp } = selectNodeAddresses(document, network);
  const vrrpLink = document.ha.enabled ? findVrrpLink(document, network) : undefined;
  // The virtual IP's subnet may be on a port that is still down, and the default route's link must not be bound instead.
  if (document.ha.enabled && (vrrpLink === undefined || !isInVirtualIpSubnet(document, vrrpLink))) return undefined;
  if (lintRequestedAddresses(document, network).length > 0) return undefined;
  const isOnOverlay = overlayNodeAddress(document) !== undefined;
  if (isOnOverlay && vrrpLink === undefined) return undefined;
  const link = isOnOverlay
    ? vrrpLink
    : nodeIp === undefined
      ? findMainLink(document, network)
      : findLinkByHints(network.links, [nodeIp]);
  // A link of the document that has yet to get its lease may turn out to be the better one.
  const awaitsLease = document.links?.some(
    (entry) =>
      entry.dhcp4 &&
      !entry.optional &&
      findLinkById(network, getLinkId(entry))?.addresses.some(({ family }) => family === 4) !== true,
  );
  if (link === undefined || (awaitsLease === true && link.name !== network.preferredLink)) return undefined;
  const address = nodeIp ?? listGlobalAddresses(link, findRequiredFamily(document))[0]?.address;
  return {
    interface: link.name,
    ...(isPhysicalNic(link) && link.mac !== "" && { mac: link.permanentMac ?? link.mac }),
    ...(!isOnOverlay && address !== undefined && { address }),
    ...(vrrpLink && { virtualIpInterface: vrrpLink.name }),
  };
}

/** Returns a function that says what the network still lacks for this document, or undefined once the plan can be made. */
export function createNetworkWait(
  { host, state }: Pick<BootstrapServices, "host" | "state">,
  document: Document,
  documentSha256: string,
): () => Promise<string | undefined> {
  let readySinceMs: number | undefined;
  return async () => {
    const read = await readNetwork(host);
    // The plan reads the network again, and fails if that is still impossible.
    if (!read.ok) return undefined;
    const confirmed = readConfirmedLink(state, documentSha256);
    const network = withPreferredLink(document, read.value, [confirmed]);
    const required = describeRequiredNetworkWait(document, network, confirmed);
    const nowMs = host.clock.monotonicMs();
    readySinceMs = required === undefined ? (readySinceMs ?? nowMs) : undefined;
    return required ?? describeOptionalNetworkWait(document, network, nowMs - (readySinceMs ?? nowMs));
  };
}
