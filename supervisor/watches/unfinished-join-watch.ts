/**
 * Watches for unfinished etcd joins. A join that is interrupted in its first half second leaves a member that blocks
 * its own machine and every other from becoming a controller. A controller checks for such members every two minutes,
 * and removes them only on request.
 */
import { removeJoiningEtcdPeer, readJoiningEtcdPeers } from "../../k0s/cluster/query.ts";
import { readLocalEtcdMembers } from "../../k0s/cluster/etcd-peers.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Result } from "../../lib/core/result.ts";
import type { HealthProblem } from "../node/health-problem.ts";
import {
  createWatcherStateStore,
  recordWatcherEvents,
  type Watcher,
  createWatcher,
  type WatcherDependencies,
} from "../node/watch-loop.ts";

export interface UnfinishedJoinWatchDependencies extends WatcherDependencies {
  /** Returns true if this is a controller in service whose cluster uses etcd. */
  readonly mayHavePeers: () => boolean;
}

/** Maps each peer address to the monotonic time when it was first seen, and whether it was reported. */
type Memory = Readonly<Record<string, { readonly sinceMs: number; readonly isTold?: true }>>;

export interface UnfinishedJoinWatcher extends Watcher {
  readonly healthProblems: () => readonly HealthProblem[];
  /**
   * Removes the unfinished members and returns their addresses. Never removes a working member or one that may still be
   * joining.
   */
  free(): Promise<Result<readonly string[], AppError>>;
}

const POLL_MS = 120_000;
/** A joining member gets its name within seconds, or longer on a slow disk. */
const JOIN_GRACE_MS = 60_000;

const describeUnfinishedJoin = (address: string): string =>
  `controller ${address} started joining etcd but has not finished, which blocks other controllers from joining; if its join was interrupted, remove its etcd member with \`cctl remove-unfinished-member NODE\``;

export function createUnfinishedJoinWatcher(watch: UnfinishedJoinWatchDependencies): UnfinishedJoinWatcher {
  const { host, mayHavePeers } = watch;
  const memory = createWatcherStateStore<Memory>(watch, {});
  const isOverdue = ({ sinceMs }: Memory[string]): boolean => host.clock.monotonicMs() - sinceMs >= JOIN_GRACE_MS;

  async function refreshUnfinished(): Promise<Result<readonly string[], AppError>> {
    const found = await readJoiningEtcdPeers(host);
    if (!found.ok) return found;
    const sinceMs = host.clock.monotonicMs();
    memory.value = Object.fromEntries(found.value.map((address) => [address, memory.value[address] ?? { sinceMs }]));
    return found;
  }

  async function poll(): Promise<void> {
    if (!mayHavePeers()) return;
    // Starting k0s is expensive, so it is only asked to confirm what the local list shows.
    if ((await readLocalEtcdMembers(host))?.every(({ name }) => name !== "") === true) {
      memory.value = {};
      return;
    }
    // etcd does not respond without a quorum, which other watches report.
    if (!(await refreshUnfinished()).ok) return;
    for (const [address, known] of Object.entries(memory.value)) {
      if (known.isTold === true || !isOverdue(known)) continue;
      recordWatcherEvents(watch, { kind: "half-member", severity: "error", message: describeUnfinishedJoin(address) });
      memory.value = { ...memory.value, [address]: { ...known, isTold: true } };
    }
  }

  return {
    healthProblems: () =>
      Object.entries(memory.value).flatMap(([address, known]) =>
        known.isTold === true ? [{ name: "etcd", message: describeUnfinishedJoin(address) }] : [],
      ),
    async free() {
      const found = await refreshUnfinished();
      if (!found.ok) return found;
      const stillJoining = found.value.find((address) => !isOverdue(memory.value[address] ?? { sinceMs: Infinity }));
      if (stillJoining !== undefined) {
        return fail("joining", `controller ${stillJoining} may still be joining etcd, so no member was removed`, {
          hint: "try again in a minute",
        });
      }
      for (const address of found.value) {
        const freed = await removeJoiningEtcdPeer(host, address);
        if (!freed.ok) return freed;
        const { [address]: _gone, ...others } = memory.value;
        memory.value = others;
      }
      return found;
    },
    ...createWatcher(watch, {
      poll,
      memory,
      pollMs: POLL_MS,
      failure: "failed to check for unfinished etcd joins",
    }),
  };
}
