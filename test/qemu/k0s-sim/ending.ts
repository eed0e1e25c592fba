/** How long a controller takes from SIGTERM to its end, by the longest that was seen of a real one. */
export function endingMs(standing: {
  /** Whether etcd answers. */
  readonly hasLeader: boolean;
  /** `k0s etcd leave` was here before. */
  readonly hasLeft: boolean;
  /** This controller has a virtual address to give away, or may get one. */
  readonly isShared: boolean;
  /** An upgrade of an add-on is put back first. */
  readonly isUpgrading: boolean;
}): number {
  // Its parts wait for an API server that has no etcd any more: when it has left, and when it is the last one to be stopped.
  if (standing.hasLeft) return 35_000;
  if (!standing.hasLeader) return 52_000;
  if (standing.isUpgrading) return 30_000;
  return standing.isShared ? 4000 : 1500;
}
