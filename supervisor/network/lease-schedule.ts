/** Limits how often the lease watch queries the cluster and sweeps a subnet. */
import type { Host } from "../../lib/core/ports.ts";
import type { LeaseRecord, Neighbour } from "../../provision/kept-address/model.ts";
import { countSweeps, sweepForMembers } from "../../provision/kept-address/probe.ts";
import type { LinkLease } from "../../provision/kept-address/select.ts";

const REFRESH_MS = 900_000;
/** A machine that joins appears on the link up to a few minutes before its Node is ready. */
const REFRESHES_AFTER_NEW_NEIGHBOUR_MS = [0, 10, 20, 30, 45, 60, 90, 120, 180, 300, 450].map(
  (seconds) => seconds * 1_000,
);
/** Matches the MAC addresses in /proc/net/arp, except those of pods. */
const SITE_NEIGHBOUR = /(?:[0-9a-f]{2}:){5}[0-9a-f]{2}(?=\s+\*\s+(?!kube-bridge|cali|cni|lxc|veth))/g;
const MAX_NEIGHBOURS = 4_096;

/** The members are due for a refresh rarely, but often for a while after the daemon's start and after a new neighbour. */
export function createRefreshSchedule(host: Host): { readonly isDue: () => Promise<boolean> } {
  const seen = new Set<string>();
  let dueMs: readonly number[] | undefined;
  return {
    async isDue() {
      const nowMs = host.clock.monotonicMs();
      const table = await host.files.readText("/proc/net/arp");
      const added = ((table.ok && table.value.match(SITE_NEIGHBOUR)) || []).filter((mac) => !seen.has(mac));
      const isNew = added.length > 0 && seen.size < MAX_NEIGHBOURS;
      if (isNew) for (const mac of added) seen.add(mac);
      if (isNew || dueMs === undefined) dueMs = REFRESHES_AFTER_NEW_NEIGHBOUR_MS.map((afterMs) => nowMs + afterMs);
      if (nowMs < (dueMs[0] ?? 0)) return false;
      const later = dueMs.filter((atMs) => atMs > nowMs);
      dueMs = later.length > 0 ? later : [nowMs + REFRESH_MS];
      return true;
    },
  };
}

const SWEEP_PAUSE_STEP_MS = 5_000;
const MAX_SWEEP_PAUSE_MS = 600_000;

/**
 * Each pass over a subnet lengthens the pause before the next. A member that comes late does not depend on it: that
 * member finds this node, and then responds at its old address.
 */
export function createMemberSweeper(host: Host): {
  readonly sweepIfDue: (record: LeaseRecord, lease: LinkLease) => Promise<readonly Neighbour[]>;
} {
  let last = { address: "", round: 0, dueMs: 0 };
  return {
    async sweepIfDue(record, lease) {
      const { round, dueMs } = last.address === lease.address ? last : { round: 0, dueMs: 0 };
      if (host.clock.monotonicMs() < dueMs) return [];
      const found = await sweepForMembers(host, record, lease, round);
      const passes = (round + 1) / countSweeps(lease);
      const pauseMs = Number.isInteger(passes) ? Math.min(passes * SWEEP_PAUSE_STEP_MS, MAX_SWEEP_PAUSE_MS) : 0;
      last = { address: lease.address, round: round + 1, dueMs: host.clock.monotonicMs() + pauseMs };
      return found;
    },
  };
}
