/** Probes the link and the new router for the conditions under which a node keeps its previous address. */
import { ARP_PACKETS_PER_SECOND, withArpSlot } from "../../k0s/vip/arp-rate.ts";
import { type AddressProbe, probeAddressOwners } from "../../k0s/vip/probe.ts";
import type { Host } from "../../lib/core/ports.ts";
import { createConcurrencyLimiter } from "../../lib/wait/concurrency.ts";
import { runCommand } from "../network/hooks.ts";
import { formatSubnet, isInSubnet, type LeaseRecord, type Neighbour } from "./model.ts";
import { type LinkLease, listSubnetByDistance } from "./select.ts";

const MAX_PINGS = 16;
/** The number is arbitrary. No rule leads to this routing table except during a probe. */
const PROBE_TABLE = "7443";
/** The number of addresses to scan in one round. A round takes eight seconds, and blocks the watch of the DHCP lease. */
const SWEEP_SIZE = 8 * ARP_PACKETS_PER_SECOND;

type ProbeOptions = Pick<AddressProbe, "own" | "requests">;

/** Returns the machines that respond to ARP for these addresses. */
export async function probeNeighbours(
  host: Host,
  device: string,
  addresses: readonly string[],
  options: ProbeOptions = {},
): Promise<readonly Neighbour[]> {
  // If the whole list queued for the ARP slots at once, every other probe of the daemon would wait for its end.
  const limit = createConcurrencyLimiter(ARP_PACKETS_PER_SECOND);
  const probes = addresses.map(async (address) => {
    const owners = await limit(() => probeAddressOwners(host, { device, address, ...options }));
    return (owners ?? []).map((mac) => ({ mac, address }));
  });
  return (await Promise.all(probes)).flat();
}

/** Returns the recorded members that respond for one of these addresses. Only the MAC address identifies a member. */
export async function probeMembers(
  host: Host,
  { members }: LeaseRecord,
  device: string,
  addresses: readonly string[],
  options: ProbeOptions = {},
): Promise<readonly Neighbour[]> {
  const found = await probeNeighbours(host, device, addresses, options);
  return found.filter(({ mac }) => members.some((member) => member.mac === mac));
}

export const countSweeps = ({ prefix }: LinkLease): number => Math.ceil(2 ** (32 - Math.max(prefix, 16)) / SWEEP_SIZE);

/**
 * Searches the new subnet for the members, which may all be waiting without their old addresses. Each `round` covers
 * another part, with one request for each address.
 */
export async function sweepForMembers(
  host: Host,
  record: LeaseRecord,
  lease: LinkLease,
  round: number,
): Promise<readonly Neighbour[]> {
  const device = lease.link.name;
  const start = (round % countSweeps(lease)) * SWEEP_SIZE;
  const part = listSubnetByDistance(lease).slice(start, start + SWEEP_SIZE);
  const found = await probeMembers(host, record, device, part, { own: lease.address, requests: 1 });
  // A member that responds at a second address, such as a virtual IP, may still have the one at which it is known.
  const known = (record.kept?.members ?? []).flatMap(({ mac, address }) =>
    isInSubnet(lease, address) &&
    found.some((each) => each.mac === mac) &&
    !found.some((each) => each.address === address)
      ? address
      : [],
  );
  return [...found, ...(await probeMembers(host, record, device, known))];
}

/**
 * Returns true if the old gateway, a member or the old address itself responds through the new router, or undefined if
 * that cannot be probed. The rule is needed because a virtual IP gives the link a direct route to the old subnet.
 */
export async function isOldSubnetRouted(
  host: Host,
  record: LeaseRecord,
  { link, address, gateway }: LinkLease,
): Promise<boolean | undefined> {
  if (gateway === undefined) return false;
  const route = ["ip", "route", "replace", "default", "via", gateway, "dev", link.name, "onlink", "table", PROBE_TABLE];
  const rule = ["from", address, "to", formatSubnet(record), "lookup", PROBE_TABLE];
  if (!(await runCommand(host, route)).ok) return undefined;
  // A daemon that was killed during a probe has left its rule behind.
  await runCommand(host, ["ip", "rule", "flush", "table", PROBE_TABLE]);
  if (!(await runCommand(host, ["ip", "rule", "add", ...rule])).ok) return undefined;
  const targets = [record.gateway, record.address, ...record.members.map((member) => member.address)];
  const ping = (target: string) =>
    host.exec({ argv: ["ping", "-n", "-q", "-c", "2", "-W", "1", "-I", address, target], timeoutMs: 10_000 });
  // All pings go to the new router, whose MAC address the kernel requests once a second at most.
  const pings = await withArpSlot(host, () =>
    Promise.all(
      targets
        .filter((target) => target !== undefined)
        .slice(0, MAX_PINGS)
        .map(ping),
    ),
  );
  for (const kind of ["rule", "route"]) await runCommand(host, ["ip", kind, "flush", "table", PROBE_TABLE]);
  if (pings.some(({ exitCode }) => exitCode === 0)) return true;
  return pings.every(({ exitCode }) => exitCode === 1) ? false : undefined;
}
