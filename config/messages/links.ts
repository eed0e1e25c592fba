import { problem, quoteUserText, type ValidationProblem } from "./codes.ts";

/** Messages about invalid `links`, `dns` and `time` settings. */
export const linkMessages = {
  address: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is not an address that a machine can have`,
      "such as 192.0.2.1 or 2001:db8::1",
    ),
  ownAddress: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is not a machine's address with its prefix`,
      "such as 192.0.2.10/24; the first and the last address of a network are nobody's",
    ),
  name: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is not a name for a new link`,
      "a-z, 0-9, dots and hyphens, starting with a letter, at most 15, such as bond0 or bond0.7",
    ),
  domain: (text: string): ValidationProblem =>
    problem("value", `${quoteUserText(text)} is not a domain`, "such as site.example.net"),
  noDns: (): ValidationProblem =>
    problem(
      "no-dns",
      "no link uses DHCP and no DNS server is set; without one, names do not resolve and CoreDNS crashes in a loop",
      "set dns.servers, unless the node gets one from another interface or from nameserver= at boot",
    ),
  kindMissing: (): ValidationProblem =>
    problem("missing", "a link needs one of match, bond and vlan", "match: eno1 is a card"),
  nameMissing: (): ValidationProblem => problem("missing", "a bond or a VLAN needs a name", "such as bond0 or vlan7"),
  membersMissing: (): ValidationProblem => problem("missing", "a bond needs a card at least", "members: [eno1, eno2]"),
  cardName: (): ValidationProblem =>
    problem("conflict", "a card keeps the name that it has", "take name out: match names it"),
  twice: (what: string, first: string): ValidationProblem =>
    problem("conflict", `${quoteUserText(what)} is taken by ${first} already`, "each may stand in one place only"),
  parent: (link: string): ValidationProblem =>
    problem(
      "reference",
      `${quoteUserText(link)} is no card or bond of links`,
      "write it as in that entry's match or name; a card that only carries VLANs is an entry with nothing but match",
    ),
  parentMtu: (mtu: number, most: number): ValidationProblem =>
    problem("conflict", `${mtu} is more than the ${most} of the link below it`, "raise the mtu of that link"),
  ipv6Mtu: (mtu: number): ValidationProblem => problem("conflict", `IPv6 needs an mtu of 1280, got ${mtu}`, "raise it"),
  offLink: (router: string): ValidationProblem =>
    problem(
      "conflict",
      `${quoteUserText(router)} is no other machine in a network of this link`,
      "a router lies within the prefix of one of the link's addresses",
    ),
  secondGateway: (family: number, first: string): ValidationProblem =>
    problem(
      "conflict",
      `${first} is the gateway for IPv${family} already`,
      "a spare one is a route to 0.0.0.0/0 or ::/0 with a metric above 100",
    ),
  routeFamily: (to: string, via: string): ValidationProblem =>
    problem(
      "conflict",
      `${quoteUserText(to)} and ${quoteUserText(via)} are of different families`,
      "name a router of the same one",
    ),
  haMember: (card: string): ValidationProblem =>
    problem("conflict", `${quoteUserText(card)} is a member of a bond, and holds no address`, "name the bond"),
  virtual: (address: string): ValidationProblem =>
    problem(
      "conflict",
      `${quoteUserText(address)} is the virtual address, which moves`,
      "give the link one of its own",
    ),
};
