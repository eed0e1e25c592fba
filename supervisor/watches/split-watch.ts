/** Reports a controller that runs a different cluster than the controllers it belongs with. */
import type { Document } from "../../config/document.ts";
import { listControllerAddresses } from "../../k0s/addresses.ts";
import { formatClusterSplitHint, describeClusterSplit, findClusterSplit } from "../../k0s/cluster/split.ts";
import type { HealthProblem } from "../node/health-problem.ts";
import {
  createWatcher,
  createWatcherStateStore,
  recordWatcherEvents,
  type Watcher,
  type WatcherDependencies,
} from "../node/watch-loop.ts";
import { CLUSTER_SPLIT_CHECK_NAME } from "../../api/messages/etcd-health.ts";

export interface ClusterSplitWatchDependencies extends WatcherDependencies {
  /** Returns the document of a controller that is in service and may have peers. */
  readonly document: () => Document | undefined;
}

const POLL_MS = 300_000;
/** The poll interval while this node's API server does not respond, and while the clusters are split. */
const RECHECK_MS = 15_000;

export function createClusterSplitWatcher(
  watch: ClusterSplitWatchDependencies,
): Watcher & { readonly healthProblems: () => readonly HealthProblem[] } {
  const memory = createWatcherStateStore<{ readonly message?: string }>(watch, {});
  let isSettled = true;

  async function poll(): Promise<void> {
    const document = watch.document();
    if (document === undefined) return;
    const split = await findClusterSplit(watch.host, listControllerAddresses(document));
    isSettled = split.ok && split.value === undefined;
    if (!split.ok) return;
    const message = split.value && `${describeClusterSplit(split.value)}; ${formatClusterSplitHint(split.value)}`;
    if (message !== undefined && message !== memory.value.message)
      recordWatcherEvents(watch, { kind: "etcd", severity: "error", message });
    memory.value = message === undefined ? {} : { message };
  }

  return {
    healthProblems: () => {
      const { message } = memory.value;
      return message === undefined ? [] : [{ name: CLUSTER_SPLIT_CHECK_NAME, message }];
    },
    ...createWatcher(watch, {
      poll,
      memory,
      pollMs: () => (isSettled ? POLL_MS : RECHECK_MS),
      isSlow: true,
      failure: "failed to compare this cluster with the other controllers",
    }),
  };
}
