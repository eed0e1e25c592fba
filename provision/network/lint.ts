/** What is wrong with `links` on this very machine. Pure. */
import type { Document, LinkSpec } from "../../config/document.ts";
import type { RecordedAddresses } from "../../lib/core/addresses.ts";
import type { Finding } from "../../lib/core/finding.ts";
import { familyOf, isSameAddress } from "../machine/addresses.ts";
import { defaultRoute, globalAddresses, isBondOrVlan, isNic, type Link, type Network } from "../machine/facts.ts";
import type { PlanningCode } from "../machine/finding-codes.ts";
import { findLink, isCalled } from "./parse.ts";
import { idOf } from "./render.ts";

const error = (code: PlanningCode, path: string, message: string, hint: string): Finding => ({
  severity: "error",
  code,
  path,
  message,
  hint,
});

const cardsOf = ({ match, bond }: LinkSpec): readonly string[] => bond?.members ?? (match === undefined ? [] : [match]);

/** Each card is there and is named once, and no bond or VLAN takes the name of something else. */
export function lintCards({ links = [] }: Pick<Document, "links">, network: Network): readonly Finding[] {
  const cards = network.links.filter(isNic);
  const present = `present: ${cards.map(({ name, mac, permanentMac }) => `${name} (${permanentMac ?? mac})`).join(", ")}`;
  const taken = new Map<string, string>();
  const findings: Finding[] = [];
  for (const [at, link] of links.entries()) {
    const path = `links[${at}].${link.bond === undefined ? "match" : "bond.members"}`;
    for (const id of cardsOf(link)) {
      const card = findLink({ links: cards }, id);
      if (card === undefined) {
        if (!link.optional) findings.push(error("no-card", path, `this machine has no card '${id}'`, present));
        continue;
      }
      const first = taken.get(card.name);
      if (first === undefined) taken.set(card.name, id);
      else findings.push(error("link-taken", path, `'${id}' and '${first}' are the same card`, "name it once"));
    }
    if (network.links.some((other) => other.name === link.name && !isBondOrVlan(other))) {
      const message = `this machine has a link '${link.name}' already`;
      findings.push(error("link-taken", `links[${at}].name`, message, "choose another name"));
    }
  }
  return findings;
}

interface LinksChange {
  readonly running: Document;
  readonly proposal: Document;
  readonly recorded: RecordedAddresses;
  readonly network: Network;
}

const hasFixed = ({ addresses }: LinkSpec, address: string): boolean =>
  addresses.some((cidr) => isSameAddress(cidr.split("/")[0] ?? "", address));

/** The entry that configures a link, or whose bond has it as a member. */
const entryOf = ({ links = [] }: Document, link: Link): LinkSpec | undefined =>
  links.find((entry) => [idOf(entry), ...cardsOf(entry)].some((id) => isCalled(link, id)));

/** The address of a node that has recorded none. */
export function chosenByK0s(network: Network): string | undefined {
  const route = defaultRoute(network.routes);
  const routed = route && findLink(network, route.device);
  return routed && globalAddresses(routed, route?.family).find(({ isPassing }) => isPassing !== true)?.address;
}

/**
 * The node's address is in certificates, in etcd and in its Node. Where none was recorded k0s has chosen that of the default
 * route, and would choose anew at its next start.
 */
export function lintKnownAddresses(change: LinksChange): readonly Finding[] {
  const { running, proposal, recorded, network } = change;
  const chosen = Object.keys(recorded).length === 0 ? chosenByK0s(network) : undefined;
  return [...new Set<string | undefined>([...Object.values(recorded), chosen])].flatMap((address) => {
    if (address === undefined) return [];
    const link = network.links.find(({ addresses }) => addresses.some((own) => isSameAddress(own.address, address)));
    const fixed = proposal.links?.find((entry) => hasFixed(entry, address));
    const refuse = (what: string, hint: string): Finding[] => [
      error("known-address", "links", `the cluster knows this node by ${address}, ${what}`, hint),
    ];
    const wasFixed = running.links?.some((entry) => hasFixed(entry, address)) === true;
    if (fixed === undefined && (wasFixed || (link !== undefined && !staysWithoutEntry(change, link, address)))) {
      return refuse(
        "which these links would take from it",
        "keep it among the addresses of its link, or move the node: cctl cluster move ADDR --file FILE",
      );
    }
    if (link === undefined) return [];
    if (proposal.ha.enabled && fixed !== undefined && !isCalled(link, idOf(fixed))) {
      return refuse(`and the virtual address lives beside it on ${link.name}`, `keep it on ${link.name}`);
    }
    const router = proposal.links?.find(({ gateway }) => gateway.some((via) => familyOf(via) === familyOf(address)));
    if (address === chosen && router !== undefined && router !== (fixed ?? entryOf(proposal, link))) {
      const what = `which k0s chose by the default route, and would not choose with a gateway on ${idOf(router)}`;
      return refuse(
        what,
        "give that link routes instead of a gateway, or move the node: cctl cluster move ADDR --file FILE",
      );
    }
    return [];
  });
}

/** An address that no entry names stays on a link that is left alone, and as a lease where the link goes on asking for it. */
function staysWithoutEntry({ running, proposal }: LinksChange, link: Link, address: string): boolean {
  const [before, after] = [entryOf(running, link), entryOf(proposal, link)];
  if (before === undefined && after === undefined) return true;
  if (!link.addresses.some((own) => own.isDynamic && isSameAddress(own.address, address))) return false;
  if (after === undefined) return isNic(link);
  return isCalled(link, idOf(after)) && (familyOf(address) === 4 ? after.dhcp4 : after.dhcp6);
}
