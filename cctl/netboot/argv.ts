/** Builds the command line that runs dnsmasq as a proxyDHCP and TFTP server. */
import { ARCHITECTURE_NAMES, ARCHITECTURES } from "../../lib/core/architecture.ts";
import { BIOS_LOADER, type NetbootInterface, START_SCRIPT, formatNetbootUrl } from "./model.ts";

export interface DnsmasqOptions {
  readonly program: string;
  readonly network: NetbootInterface;
  readonly loaderDirectory: string;
  readonly macs: readonly string[];
}

/** The firmware types of DHCP option 93, each with its loader. */
const FIRMWARE_TYPES = ARCHITECTURE_NAMES.flatMap((architecture) => {
  const { hasBios, pxeUefiTypes, ipxeUefiLoader } = ARCHITECTURES[architecture];
  return [
    ...(hasBios ? [{ architecture, firmware: "x86PC", loader: BIOS_LOADER }] : []),
    ...pxeUefiTypes.map((firmware) => ({ architecture, firmware, loader: ipxeUefiLoader })),
  ];
});

export function buildDnsmasqArgv({ program, network, loaderDirectory, macs }: DnsmasqOptions): string[] {
  return [
    program,
    // In this mode dnsmasq writes no PID file and keeps its user. Changing the user would cancel the parent death signal.
    "--no-daemon",
    "--conf-file=/dev/null",
    "--log-facility=-",
    "--port=0",
    "--leasefile-ro",
    "--bind-interfaces",
    `--interface=${network.name}`,
    "--except-interface=lo",
    `--dhcp-range=${network.address},proxy,${network.netmask}`,
    "--enable-tftp",
    `--tftp-root=${loaderDirectory}`,
    ...macs.map((mac) => `--dhcp-mac=set:listed,${mac}`),
    "--dhcp-ignore=tag:!listed",
    // iPXE lists its features in option 175. One that can load Linux over HTTP gets the script, which also ends the
    // chain after our own loader. Any other firmware, such as the reduced iPXE of VirtualBox, gets that loader.
    "--dhcp-match=set:http,175,19",
    "--dhcp-match=set:linux,175,24",
    "--dhcp-match=set:linux,175,36",
    "--tag-if=set:ipxe,tag:http,tag:linux",
    "--pxe-prompt=Corium,0",
    ...FIRMWARE_TYPES.flatMap(({ architecture, firmware, loader }) => [
      `--pxe-service=tag:listed,tag:!ipxe,${firmware},Corium,${loader}`,
      `--pxe-service=tag:listed,tag:ipxe,${firmware},Corium,${formatNetbootUrl(network, architecture)}${START_SCRIPT}`,
    ]),
  ];
}

const CAPABILITIES = "-all,+net_admin,+net_bind_service,+net_raw";

/**
 * Builds the prefix that has the kernel kill a program when cctl ends, however it ends. If a user is given, the program
 * runs as that user and keeps only the capabilities of a DHCP server.
 */
export function buildSetprivArgv(program: string, user?: { readonly uid: number; readonly gid: number }): string[] {
  const asUser =
    user === undefined
      ? []
      : [
          `--reuid=${user.uid}`,
          `--regid=${user.gid}`,
          "--keep-groups",
          `--inh-caps=${CAPABILITIES}`,
          `--ambient-caps=${CAPABILITIES}`,
        ];
  return [program, ...asUser, "--pdeathsig=KILL", "--"];
}
