/**
 * Whether the cluster can spare a controller now. etcd's members answer on their own loopback only, and `member-list` names
 * the dead ones too. But each k0s renews a lease every 5 s through its own API server, which writes to its own member: a
 * lease that is seen to change proves all three, whatever the clocks say.
 */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { readLeases, readMembers } from "./ask.ts";
import { leaveByHand } from "./members.ts";
import { parseHeartbeats } from "./parse.ts";

const WATCH_MS = 45_000;
const LOOK_EVERY_MS = 2_000;

/**
 * Asked on any controller, about itself or another one: are all the other members at work? Takes a few seconds, 45 when one
 * is not (`members-silent`). That a cluster of one or two has no API meanwhile is no reason against it.
 */
export async function maySpareController(host: Host, hostname: string): Promise<Result<void, AppError>> {
  const members = await readMembers(host);
  if (!members.ok) return members;
  if (members.value.length === 1) return ok(undefined);
  const leaving = hostname.toLowerCase();
  const untilMs = host.clock.monotonicMs() + WATCH_MS;
  let first: ReadonlyMap<string, string> | undefined;
  for (;;) {
    const leases = await readLeases(host);
    if (!leases.ok) return leases;
    const beats = parseHeartbeats(leases.value);
    const before = (first ??= beats);
    const alive = [...beats.keys()].filter((name) => name !== leaving && beats.get(name) !== before.get(name));
    // Counted, since a patch may give members other names than their hosts have.
    if (alive.length >= members.value.length - 1) return ok(undefined);
    if (host.clock.monotonicMs() >= untilMs) {
      const silent = members.value
        .map(({ name }) => name)
        .filter((name) => ![leaving, ...alive].includes(name.toLowerCase()));
      const message = `the cluster can't spare ${hostname} now: no sign of life from ${silent.join(", ")} for ${WATCH_MS / 1000} s`;
      const hint = `bring that back first; one that is gone for good leaves etcd by ${leaveByHand("NAME")}`;
      return fail("members-silent", message, { hint });
    }
    await host.clock.sleep(LOOK_EVERY_MS);
  }
}
