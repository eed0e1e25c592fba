/** Probes the link and the new router for the conditions under which a node keeps its previous address. */
import { z } from "zod";
import { probeAddressOwners } from "../../k0s/vip/probe.ts";
import { parseJson } from "../../lib/core/json.ts";
import type { Host } from "../../lib/core/ports.ts";
import { runCommand } from "../network/hooks.ts";
import { formatSubnet, isInSubnet, type LeaseRecord, type Neighbour } from "./model.ts";
import { type LinkLease, listSubnetByDistance } from "./select.ts";

const PARALLEL_PROBES = 16;
/** The number is arbitrary. No rule leads to this routing table except during a probe. */
const PROBE_TABLE = "7443";
/** The kernel's neighbour table holds 1024 entries. */
const SWEEP_SIZE = 256;
const SWEEP_WAIT_MS = 1_500;

const neighboursSchema = z.array(z.object({ dst: z.string(), lladdr: z.string().optional() }));

/** Returns the machines that respond to ARP for these addresses. */
export async function probeNeighbours(
  host: Host,
  device: string,
  addresses: readonly string[],
): Promise<readonly Neighbour[]> {
  const found: Neighbour[] = [];
  for (let at = 0; at < addresses.length; at += PARALLEL_PROBES) {
    const probes = addresses
      .slice(at, at + PARALLEL_PROBES)
      .map(async (address) => (await probeAddressOwners(host, { device, address }))?.map((mac) => ({ mac, address })));
    found.push(...(await Promise.all(probes)).flatMap((owners) => owners ?? []));
  }
  return found;
}

/** Returns the recorded members that respond for one of these addresses. Only the MAC address identifies a member. */
export async function probeMembers(
  host: Host,
  { members }: LeaseRecord,
  device: string,
  addresses: readonly string[],
): Promise<readonly Neighbour[]> {
  const found = await probeNeighbours(host, device, addresses);
  return found.filter(({ mac }) => members.some((member) => member.mac === mac));
}

export const countSweeps = ({ prefix }: LinkLease): number => Math.ceil(2 ** (32 - Math.max(prefix, 16)) / SWEEP_SIZE);

/**
 * Searches the new subnet for the members, which may all be waiting without their old addresses. The kernel sends the
 * ARP requests. In a large subnet, each `round` covers another part.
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
  const stdin = part.map((address) => `neighbour replace ${address} dev ${device} use\n`).join("");
  await host.exec({ argv: ["ip", "-force", "-batch", "-"], stdin, timeoutMs: 10_000 });
  await host.clock.sleep(SWEEP_WAIT_MS);
  const table = await host.exec({ argv: ["ip", "-j", "-4", "neighbour", "show", "dev", device], timeoutMs: 10_000 });
  const candidates = (neighboursSchema.safeParse(parseJson(table.stdout)).data ?? []).flatMap(({ dst, lladdr }) =>
    isInSubnet(lease, dst) && record.members.some(({ mac }) => mac === lladdr) ? dst : [],
  );
  // An entry of the table may be stale.
  return probeMembers(host, record, device, candidates);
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
  const pings = await Promise.all(
    targets
      .filter((target) => target !== undefined)
      .slice(0, PARALLEL_PROBES)
      .map((target) =>
        host.exec({ argv: ["ping", "-n", "-q", "-c", "2", "-W", "1", "-I", address, target], timeoutMs: 10_000 }),
      ),
  );
  for (const kind of ["rule", "route"]) await runCommand(host, ["ip", kind, "flush", "table", PROBE_TABLE]);
  if (pings.some(({ exitCode }) => exitCode === 0)) return true;
  return pings.every(({ exitCode }) => exitCode === 1) ? false : undefined;
}
