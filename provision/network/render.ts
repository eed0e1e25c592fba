/** `links`, `dns` and `time` as the files of systemd-networkd, -resolved and -timesyncd. */
import type { Document, LinkSpec } from "../../config/document.ts";
import { isMac } from "../../config/names.ts";
import { ROUTE_METRIC } from "../../config/schema/links.ts";
import { unitOf } from "../../k0s/argv.ts";
import { UNIT_FOLDER } from "../../k0s/paths.ts";
import type { RenderedFile } from "../../lib/core/rendered.ts";
import { CONTAINER_NIC } from "../machine/facts.ts";

export const NETWORK_FOLDER = "/etc/systemd/network";
/** networkd takes the first file that matches a link: these come before those of `ip=` (70-) and of DHCP (80-). */
export const LINK_PREFIX = "40-corium-";
export const DNS_FILE = "/etc/systemd/resolved.conf.d/90-corium.conf";
export const TIME_FILE = "/etc/systemd/timesyncd.conf.d/90-corium.conf";
export const timeWaitPath = (unit: string): string => `${UNIT_FOLDER}/${unit}.service.d/60-corium-time.conf`;

/** What the document calls a link: a card's name or MAC address, or the name of a bond or a VLAN. */
export const idOf = ({ match, name }: LinkSpec): string => match ?? name ?? "";

type Section = readonly [name: string, ...lines: string[]];

function file(path: string, sections: readonly Section[]): RenderedFile {
  const blocks = sections.map(([name, ...lines]) => [`[${name}]`, ...lines].join("\n"));
  const content = `${["# Written by corium from the node's document.", ...blocks].join("\n\n")}\n`;
  return { path, mode: 0o644, content };
}

const pathOf = (id: string, suffix: string): string => `${NETWORK_FOLDER}/${LINK_PREFIX}${id}.${suffix}`;

/** A member of a bond, and a VLAN, answer to another link's MAC address: only a card's own one tells it from them. */
const matchCard = (id: string): Section => [
  "Match",
  isMac(id) ? `PermanentMACAddress=${id}` : `Name=${id}`,
  ...(id === CONTAINER_NIC ? [] : ["Kind=!*"]),
];

/**
 * A reload configures only links whose file has changed. So each `Description` repeats what is set elsewhere and needs this
 * link to be configured again: a member is put into a bond that was made anew, and a VLAN is made by the link below it.
 */
export function renderLinks({ links = [] }: Pick<Document, "links">): readonly RenderedFile[] {
  return links.flatMap((link) => [...renderDevice(link), renderNetwork(link, links)]);
}

function renderDevice(link: LinkSpec): readonly RenderedFile[] {
  const { bond, vlan } = link;
  const name = idOf(link);
  if (vlan !== undefined) {
    const device: Section = ["NetDev", `Name=${name}`, "Kind=vlan", `Description=on ${vlan.link}`];
    return [file(pathOf(name, "netdev"), [device, ["VLAN", `Id=${vlan.id}`]])];
  }
  if (bond === undefined) return [];
  return [
    file(pathOf(name, "netdev"), [
      ["NetDev", `Name=${name}`, "Kind=bond"],
      // Without the monitor a bond goes on sending through a card whose cable is out.
      ["Bond", `Mode=${bond.mode}`, "MIIMonitorSec=100ms"],
    ]),
    ...bond.members.map((member) =>
      file(pathOf(member, "network"), [
        matchCard(member),
        ["Link", "RequiredForOnline=no"],
        ["Network", `Description=in ${name} (${bond.mode})`, `Bond=${name}`],
      ]),
    ),
  ];
}

function renderNetwork(link: LinkSpec, all: readonly LinkSpec[]): RenderedFile {
  const { addresses, dhcp4, dhcp6 } = link;
  const id = idOf(link);
  const mtu = link.mtu ?? all.find((other) => idOf(other) === link.vlan?.link)?.mtu;
  const vlans = all.filter(({ vlan }) => vlan?.link === id).toSorted((a, b) => (idOf(a) < idOf(b) ? -1 : 1));
  const tags = vlans.map(({ vlan }) => vlan?.id).join(" ");
  const isRequired = !link.optional && (dhcp4 || dhcp6 || addresses.length > 0);
  const defaults = link.gateway.map((via) => ({
    to: via.includes(":") ? "::/0" : "0.0.0.0/0",
    via,
    metric: ROUTE_METRIC,
  }));
  return file(pathOf(id, "network"), [
    link.match === undefined ? ["Match", `Name=${id}`] : matchCard(id),
    ["Link", `RequiredForOnline=${isRequired ? "yes" : "no"}`, ...(mtu === undefined ? [] : [`MTUBytes=${mtu}`])],
    [
      "Network",
      ...(tags === "" ? [] : [`Description=carries ${tags}`]),
      ...vlans.map((vlan) => `VLAN=${idOf(vlan)}`),
      ...addresses.map((address) => `Address=${address}`),
      `DHCP=${dhcp4 ? (dhcp6 ? "yes" : "ipv4") : dhcp6 ? "ipv6" : "no"}`,
      `IPv6AcceptRA=${dhcp6 ? "yes" : "no"}`,
      `LinkLocalAddressing=${dhcp6 || addresses.some((address) => address.includes(":")) ? "ipv6" : "no"}`,
      "LLMNR=no",
      // What networkd has not set itself stays when the link is configured again: the virtual address.
      "KeepConfiguration=static",
    ],
    // As on a card that no document names, so that it keeps its lease.
    ...(dhcp4 ? [["DHCPv4", "ClientIdentifier=mac", "UseHostname=no", "UseDomains=yes"] as const] : []),
    ...(dhcp6
      ? ([
          ["DHCPv6", "UseHostname=no"],
          ["IPv6AcceptRA", "UseDomains=yes"],
        ] as const)
      : []),
    ...[...defaults, ...link.routes].map(({ to, via, metric }): Section => [
      "Route",
      `Destination=${to}`,
      ...(via === undefined ? [] : [`Gateway=${via}`]),
      `Metric=${metric}`,
    ]),
  ]);
}

export function renderDns({ dns }: Pick<Document, "dns">): readonly RenderedFile[] {
  const { servers = [], search = [] } = dns ?? {};
  // `~.` sends every name to these servers, and not to those of the links too (resolved.conf(5)).
  const domains = servers.length === 0 ? search : [...search, "~."];
  if (domains.length === 0) return [];
  const lines = [...servers.map((server) => `DNS=${server}`), `Domains=${domains.join(" ")}`];
  return [file(DNS_FILE, [["Resolve", ...lines]])];
}

export function renderTime(document: Document): readonly RenderedFile[] {
  const { servers = [], wait = false } = document.time ?? {};
  const waiting: Section = ["Unit", "Wants=corium-time.service", "After=corium-time.service"];
  return [
    // The empty line forgets those of corium.ntp=.
    ...(servers.length === 0 ? [] : [file(TIME_FILE, [["Time", "NTP=", `NTP=${servers.join(" ")}`]])]),
    ...(wait && document.role !== undefined ? [file(timeWaitPath(unitOf(document)), [waiting])] : []),
  ];
}

export const setsNetwork = (document: Document): boolean =>
  [renderLinks, renderDns, renderTime].some((render) => render(document).length > 0);
