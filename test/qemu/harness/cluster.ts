/**
 * Runs several VM nodes on one private LAN, each on an overlay of the installed disk. cctl reaches a node through its
 * first network interface. Traffic between nodes uses the second one, which has a static address and the default route,
 * as at a real site. Both are configured by systemd-networkd files that are written before the node is claimed and
 * persist across boots.
 */
import { createHash } from "node:crypto";
import { mkdirSync } from "node:fs";
import { dirname, join } from "node:path";
import type { TestImage } from "./image.ts";
import { markClockSynchronized } from "./inside.ts";
import { createSystemDiskOverlay } from "./installed.ts";
import type { VmOptions } from "../../../sandbox/qemu/options.ts";
import { findFreePort, startVm, type Vm } from "../../../sandbox/qemu/vm.ts";

const READY_TIMEOUT_MS = 1_200_000;

export interface VmClusterLan {
  /** The UDP port of the LAN. VMs with the same port share a LAN. */
  readonly lanPort: number;
  /** The first three octets of a /24, such as `192.168.77`. Its gateway, .1, does not exist. */
  readonly network: string;
}

export interface VmClusterMemberOptions extends Pick<VmOptions, "disks" | "extraArgs"> {
  readonly name: string;
  /** The last part of the node's IP address and MAC addresses, from 2 to 99. */
  readonly number: number;
  readonly site: VmClusterLan;
  readonly document: string;
  readonly memoryMiB?: number;
}

export interface VmClusterMember {
  readonly name: string;
  /** The node's IP address on the LAN. */
  readonly address: string;
  /** The MAC address of the LAN interface. */
  readonly mac: string;
  readonly document: string;
  vm(): Vm;
  /** Powers the VM on from its own disk, which persists between starts. */
  start(): Promise<void>;
  /** Waits for the root shell, configures the network, and marks the clock as synchronized. */
  ready(): Promise<void>;
  /** Writes a file under `/etc` that persists across boots. */
  lay(path: string, text: string): Promise<void>;
  /** Cuts the power immediately. */
  kill(): Promise<void>;
  stop(): Promise<void>;
}

const twoDigits = (number: number): string => String(number).padStart(2, "0");

/** Returns the systemd-networkd files as pairs of a path relative to `/etc` and the content. */
function renderNetworkFiles(
  { number, site }: VmClusterMemberOptions,
  macs: readonly [string, string],
): readonly [string, string][] {
  const outside = `[Match]
MACAddress=${macs[0]}
[Network]
DHCP=ipv4
LinkLocalAddressing=no
[DHCPv4]
UseGateway=no
UseRoutes=no
UseHostname=no
`;
  const inside = `[Match]
MACAddress=${macs[1]}
[Network]
Address=${site.network}.${number}/24
Gateway=${site.network}.1
LinkLocalAddressing=ipv6
IPv6AcceptRA=no
`;
  return [
    ["systemd/network/40-outside.network", outside],
    ["systemd/network/41-inside.network", inside],
  ];
}

/** The live `/etc`, and the persistent copy that is restored at each boot. */
const ETC_ROOTS = ["/etc", "/var/lib/corium/etc"];

/** Prepares a cluster VM without starting it. Its disk is created under `directory`. */
export async function prepareVmClusterMember(
  image: TestImage,
  directory: string,
  options: VmClusterMemberOptions,
): Promise<VmClusterMember> {
  const { name, number, site, document } = options;
  const memberDirectory = join(directory, name);
  mkdirSync(memberDirectory, { recursive: true });
  const macs = [`52:54:00:10:00:${twoDigits(number)}`, `52:54:00:20:00:${twoDigits(number)}`] as const;
  const system = await createSystemDiskOverlay(image, memberDirectory);
  // The port stays the same across starts, because cctl identifies a node by its address.
  const hostPorts = { 7443: await findFreePort() };
  const machine: VmOptions = {
    name: `member-${name}`,
    memoryMiB: options.memoryMiB ?? 1280,
    disks: [system, ...(options.disks ?? [])],
    extraArgs: options.extraArgs ?? [],
    forwards: [7443],
    hostPorts,
    mac: macs[0],
    lan: { port: site.lanPort, mac: macs[1] },
  };
  let running: Vm | undefined;
  const vm = (): Vm => {
    if (running === undefined) throw new Error(`${name} is switched off`);
    return running;
  };
  const lay: VmClusterMember["lay"] = async (path, text) => {
    for (const root of ETC_ROOTS) {
      const file = `${root}/${path}`;
      await vm().shell.must(`mkdir -p ${dirname(file)}; cat >${file} <<'END'\n${text}END\n`);
    }
  };
  return {
    name,
    address: `${site.network}.${number}`,
    mac: macs[1],
    document,
    vm,
    start: async () => {
      running = await startVm(machine);
    },
    ready: async () => {
      const { shell } = vm();
      await shell.waitReady(READY_TIMEOUT_MS);
      // An installation inherits the machine ID from the live system, so all copies of one disk would otherwise share
      // it.
      const id = createHash("sha256").update(name).digest("hex").slice(0, 32);
      for (const root of ETC_ROOTS) await shell.must(`chmod u+w ${root}/machine-id; echo ${id} >${root}/machine-id`);
      for (const [path, text] of renderNetworkFiles(options, macs)) await lay(path, text);
      await shell.must("until networkctl reload; do sleep 1; done", 300_000);
      await shell.must(`until ip -4 addr | grep -q ${site.network}.${number}/; do sleep 0.5; done`, 300_000);
      await markClockSynchronized(shell);
    },
    lay,
    kill: async () => {
      await vm().kill();
      await vm().stop();
      running = undefined;
    },
    stop: async () => {
      await running?.stop();
      running = undefined;
    },
  };
}
