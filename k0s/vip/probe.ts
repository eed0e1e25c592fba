/** Probes a network link for the virtual IP. Each probe sends a few packets and takes a few seconds. */
import type { Host } from "../../lib/core/ports.ts";
import { withArpSlot } from "./arp-rate.ts";
import type { VrrpAdvertisement } from "./parse.ts";
import { isLocalIpInProcNet, parseNeighbourProbeMacs, parseArping, parseVrrpCaptureOutput } from "./parse.ts";

/** Probes that need raw sockets run as a separate program, the image's corium binary (supervisor/node/commands/link.main.ts). */
const CORIUM_BINARY = "/usr/bin/corium";
/** VRRP advertisements come every second, or every three from a slow master, so a shorter capture could miss them. */
const LISTEN_SECONDS = 4;

export interface AddressProbe {
  readonly device: string;
  readonly address: string;
  /** An address of this machine on that link. */
  readonly own?: string;
  /** The number of ARP requests, which are a second apart. */
  readonly requests?: number;
}

/**
 * Returns the MAC addresses of other machines that respond for an IP address, whether or not this machine has it.
 * Returns undefined if the link cannot be probed.
 */
export async function probeAddressOwners(
  host: Host,
  { device, address, own, requests = 2 }: AddressProbe,
): Promise<readonly string[] | undefined> {
  if (address.includes(":")) {
    const result = await host.exec({ argv: [CORIUM_BINARY, "link", "ask", device, address], timeoutMs: 30_000 });
    return result.exitCode === 0 ? parseNeighbourProbeMacs(result.stdout) : undefined;
  }
  // Without its own address, arping uses duplicate address detection and reports only the first reply.
  const modeFlags = own === undefined ? ["-D"] : ["-b", "-s", own];
  const argv = ["arping", ...modeFlags, "-c", String(requests), "-w", "3", "-I", device, address];
  // arping waits for a second after a request that gets no reply.
  const result = await withArpSlot(
    host,
    () => host.exec({ argv, timeoutMs: 20_000 }),
    ({ stdout }) => parseArping(stdout).length === 0,
  );
  // Exit codes 0 and 1 reflect the number of replies. 2 means that the link does not exist (arping(8)).
  return result.exitCode === 0 || result.exitCode === 1 ? parseArping(result.stdout) : undefined;
}

/**
 * Sends a gratuitous ARP so that all neighbours direct the address's traffic to this machine. keepalived does that only
 * when it takes over the address. After two machines held it, neighbours of the one that gave it up would keep sending
 * there until their ARP entry expires, which takes hours on a router.
 */
export async function sendGratuitousArp(host: Host, device: string, address: string): Promise<boolean> {
  const argv = ["arping", "-U", "-c", "1", "-I", device, address];
  const result = await withArpSlot(host, () => host.exec({ argv, timeoutMs: 20_000 }));
  return result.exitCode === 0;
}

/** Listens for VRRP advertisements on a link for a few seconds. Returns undefined if the capture fails. */
export async function captureVrrpAdvertisements(
  host: Host,
  device: string,
): Promise<readonly VrrpAdvertisement[] | undefined> {
  const argv = [CORIUM_BINARY, "link", "vrrp", device, String(LISTEN_SECONDS)];
  const result = await host.exec({ argv, timeoutMs: (LISTEN_SECONDS + 20) * 1_000 });
  return result.exitCode === 0 ? parseVrrpCaptureOutput(result.stdout) : undefined;
}

/**
 * Returns true if this machine has the address on any link, or undefined if that cannot be read. It reads one file and
 * starts no program.
 */
export async function isAddressAssignedHere(host: Host, address: string): Promise<boolean | undefined> {
  const text = await host.files.readText(address.includes(":") ? "/proc/net/if_inet6" : "/proc/net/fib_trie");
  return text.ok ? isLocalIpInProcNet(address, text.value) : undefined;
}
