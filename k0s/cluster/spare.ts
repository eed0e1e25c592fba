/**
 * Checks whether the cluster can afford to lose a controller now. etcd members accept clients only on loopback, and
 * `member-list` also lists dead ones. But each k0s renews a Lease every 5 s through its own API server and etcd member,
 * so a changing Lease proves that all three work, regardless of the clocks.
 */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { readEtcdStatus } from "../datastore/etcd-maintenance.ts";
import { hasNoSpaceAlarm } from "../datastore/parse.ts";
import { isEtcdMemberResponding } from "./etcd-peers.ts";
import { readNodeLeasesJson, readEtcdMembers } from "./query.ts";
import { type EtcdMember, describeMachineRemoval } from "./members.ts";
import { HEARTBEAT_WATCH_MS, parseControllerHeartbeats } from "./parse.ts";

const POLL_INTERVAL_MS = 2_000;

/**
 * Checks that every etcd member other than `hostname` is alive. Runs on any controller. It takes a few seconds, or
 * fails after 75 with `members-silent`. A cluster of one or two passes although its API will be down while the
 * controller is away.
 */
export async function checkOtherControllersAlive(host: Host, hostname: string): Promise<Result<void, AppError>> {
  const members = await readEtcdMembers(host);
  if (!members.ok) return members;
  if (members.value.length === 1) return ok(undefined);
  const leaving = hostname.toLowerCase();
  const untilMs = host.clock.monotonicMs() + HEARTBEAT_WATCH_MS;
  let first: ReadonlyMap<string, string> | undefined;
  for (;;) {
    const leases = await readNodeLeasesJson(host);
    if (!leases.ok) return leases;
    const heartbeats = parseControllerHeartbeats(leases.value);
    const before = (first ??= heartbeats);
    const alive = [...heartbeats.keys()].filter(
      (name) => name !== leaving && heartbeats.get(name) !== before.get(name),
    );
    // Counts are compared instead of names, because k0s.patch may give members names that differ from their hostnames.
    if (alive.length >= members.value.length - 1) return ok(undefined);
    if (await areOthersUpWhileFull(host, members.value, leaving)) return ok(undefined);
    if (host.clock.monotonicMs() >= untilMs) {
      const silent = members.value
        .map(({ name }) => name)
        .filter((name) => ![leaving, ...alive].includes(name.toLowerCase()));
      const message = `cannot safely take ${hostname} down now: no heartbeat from ${silent.join(", ")} for ${HEARTBEAT_WATCH_MS / 1000} s`;
      const hint = `bring the unresponsive controllers back first; if one is permanently lost, ${describeMachineRemoval(silent.length === 1 ? silent.join("").toLowerCase() : "NAME")}; without a cluster file, use \`cctl cluster replace\``;
      return fail("members-silent", message, { hint });
    }
    await host.clock.sleep(POLL_INTERVAL_MS);
  }
}

/** A full etcd renews no Lease, but raising its quota needs restarts. The members' peer ports are the evidence then. */
async function areOthersUpWhileFull(host: Host, members: readonly EtcdMember[], leaving: string): Promise<boolean> {
  const status = await readEtcdStatus(host);
  if (!status.ok || !hasNoSpaceAlarm(status.value)) return false;
  const others = members.filter(({ name }) => name.toLowerCase() !== leaving);
  return (await Promise.all(others.map(({ url }) => isEtcdMemberResponding(host, url)))).every(Boolean);
}
