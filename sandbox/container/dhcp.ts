/** The DHCP server of the lab's bridges. It leases only reserved addresses, so a node's address is known in advance. */
import { renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { QEMU_HOST_ADDRESS } from "../qemu/options.ts";
import { until } from "../until.ts";
import { readFileOrEmpty, startBackgroundProcess } from "./process.ts";
import { LAB_SEGMENTS, type LabSegment, NEW_ROUTER_SEGMENT } from "./traits.ts";

/** The resolver of slirp4netns, which responds only if the lab has internet access. */
export const DNS_SERVER = "10.0.2.3";
/** The only name that the lab's own DNS server knows. It resolves to the host's loopback. */
export const LAB_HOST_NAME = "host.lab.test";

export interface DhcpServer {
  readonly process: Bun.Subprocess;
  /** Adds or replaces the reservation in one subnet. A running node keeps its lease until its port loses the carrier. */
  readonly reserve: (mac: string, address: string) => void;
}

interface DhcpServerOptions {
  readonly enter: readonly string[];
  readonly directory: string;
  readonly log: string;
  readonly isDetached: boolean;
  readonly hasOwnDns: boolean;
}

/** An option without a value keeps dnsmasq from announcing itself. */
const listSegmentArguments = ({ prefix, gateway }: LabSegment): readonly string[] => [
  `--dhcp-range=set:${prefix},${prefix}.0,static,255.255.255.0,24h`,
  `--dhcp-option=tag:${prefix},option:router${gateway === undefined ? "" : `,${prefix}.${gateway}`}`,
];

export async function startDhcpServer(options: DhcpServerOptions): Promise<DhcpServer> {
  const { enter, directory, log, isDetached, hasOwnDns } = options;
  const { site } = LAB_SEGMENTS;
  const hostsFile = join(directory, "reservations");
  writeFileSync(hostsFile, "");
  const argv = [
    "dnsmasq",
    // In this mode dnsmasq keeps its user. Changing the user would cancel the parent death signal.
    "--no-daemon",
    "--conf-file=/dev/null",
    "--log-facility=-",
    "--no-hosts",
    "--no-resolv",
    `--host-record=${LAB_HOST_NAME},${QEMU_HOST_ADDRESS}`,
    "--local=/#/",
    "--leasefile-ro",
    "--no-ping",
    "--dhcp-authoritative",
    `--dhcp-hostsfile=${hostsFile}`,
    // dnsmasq serves the range in which the bridge has its address at the time of the request.
    ...[...Object.values(LAB_SEGMENTS), NEW_ROUTER_SEGMENT].flatMap(listSegmentArguments),
    "--dhcp-option=option:dns-server",
    `--dhcp-option=tag:${site.prefix},option:dns-server,${hasOwnDns ? `${site.prefix}.1` : DNS_SERVER}`,
    `--dhcp-option=tag:${NEW_ROUTER_SEGMENT.prefix},option:dns-server,${NEW_ROUTER_SEGMENT.prefix}.1`,
  ];
  const child = startBackgroundProcess([...enter, ...argv], log, isDetached);
  // SIGHUP would kill dnsmasq until it has installed its handler, which it does before it reads the file.
  await until(`dnsmasq to start (see ${log})`, async () => readFileOrEmpty(log).includes(`read ${hostsFile}`), {
    everyMs: 20,
  });
  const lines = new Map<string, string>();
  return {
    process: child,
    reserve: (mac, address) => {
      lines.set(`${mac} ${address.replace(/\d+$/, "")}`, `${mac},${address}\n`);
      writeFileSync(`${hostsFile}.new`, [...lines.values()].join(""));
      renameSync(`${hostsFile}.new`, hostsFile);
      child.kill("SIGHUP");
    },
  };
}
