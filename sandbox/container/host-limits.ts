/** Checks the kernel limits that container nodes share with their host. */
import { readFileOrEmpty } from "./process.ts";

/** systemd and Corium take 6 instances. A real k0s takes more, and on cgroup v2 another one for each container. */
const INSTANCES_PER_NODE = { simulator: 6, real: 64 };
const INSTANCES_FOR_HOST = 32;
const SUGGESTED_LIMIT = 1024;

/**
 * Throws if root may not create enough inotify instances for the nodes. They would otherwise fail much later, with
 * "too many open files".
 */
export function checkInotifyLimit(
  nodeCount: number,
  k0s: { readonly isReal: boolean },
  limitText = readFileOrEmpty("/proc/sys/fs/inotify/max_user_instances"),
): void {
  const limit = Number.parseInt(limitText, 10);
  const needed = INSTANCES_FOR_HOST + nodeCount * INSTANCES_PER_NODE[k0s.isReal ? "real" : "simulator"];
  if (Number.isNaN(limit) || limit >= needed) return;
  throw new Error(
    `the container nodes need about ${needed} inotify instances, but this host allows ${limit}; raise the limit with:\n` +
      `  sudo sysctl -w fs.inotify.max_user_instances=${Math.max(needed, SUGGESTED_LIMIT)}`,
  );
}
