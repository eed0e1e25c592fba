/**
 * Returns how long the simulated controller takes to exit after SIGTERM, using the longest times observed for the real
 * k0s.
 */
export function controllerShutdownMs(state: {
  /** Whether etcd has a leader. */
  readonly hasLeader: boolean;
  /** Whether this member was removed with `k0s etcd leave`. */
  readonly hasLeft: boolean;
  /** Whether this controller holds the virtual IP or could receive it. */
  readonly isShared: boolean;
  /** Whether an add-on upgrade has to be rolled back first. */
  readonly isUpgrading: boolean;
}): number {
  // Components wait for an API server that has lost etcd. That happens after leaving etcd, and on the last controller
  // to stop.
  if (state.hasLeft) return 35_000;
  if (!state.hasLeader) return 52_000;
  if (state.isUpgrading) return 30_000;
  return state.isShared ? 4000 : 1500;
}
