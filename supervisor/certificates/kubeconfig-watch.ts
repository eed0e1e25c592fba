/**
 * Removes the grants of revoked kubeconfigs and operators that the cluster still has: because Kubernetes was down, a restore
 * brought them back, or a controller that had missed the revocation issued them.
 */
import type { HealthProblem } from "../../api/checks/model.ts";
import type { GrantStore } from "../../k0s/access/model.ts";
import { formatGrantNames, removeGrantsOfRevokedOperators } from "../node/identity/kubeconfig-grants.ts";
import { createWatcher, type Watcher, type WatcherDependencies } from "../node/watch/watch-loop.ts";

export interface KubeconfigWatchDependencies extends Omit<WatcherDependencies<"claim">, "memoryPath"> {
  readonly store: GrantStore;
  readonly isController: () => boolean;
}

const POLL_MS = 60_000;
const RETRY_MS = 10_000;

export function createKubeconfigWatcher(
  watch: KubeconfigWatchDependencies,
): Watcher & { readonly healthProblems: () => readonly HealthProblem[] } {
  let hasFailed = false;
  let problems: readonly HealthProblem[] = [];

  async function poll(): Promise<void> {
    if (!watch.isController() || watch.state.claim.revoked().length === 0) return;
    const { problem, remaining } = await removeGrantsOfRevokedOperators(watch, watch.store);
    hasFailed = problem !== undefined;
    // If the grants cannot even be listed, Kubernetes is down, which other checks report.
    const due = remaining.filter(({ state }) => state === "revoking");
    const cause = `revoked kubeconfigs still work: ${formatGrantNames(due)}; ${problem}`;
    problems = hasFailed && due.length > 0 ? [{ code: "kubeconfigs-not-revoked", cause }] : [];
  }

  return {
    healthProblems: () => problems,
    ...createWatcher(watch, {
      poll,
      pollMs: () => (hasFailed ? RETRY_MS : POLL_MS),
      failure: "failed to remove the grants of revoked kubeconfigs",
      isSlow: true,
    }),
  };
}
