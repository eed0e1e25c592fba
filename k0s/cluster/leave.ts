import { pollUntil } from "../../lib/wait/poll.ts";
import type { ExecResult, Host } from "../../lib/core/ports.ts";
import { runK0sCommand } from "../call.ts";

const LEAVE_TIMEOUT_MS = 120_000;
const RETRY = { timeoutMs: 30_000, intervalMs: 2_000 };

/**
 * Removes this controller from etcd, or the member at `peerAddress`. etcd refuses with "unhealthy cluster" until it has
 * been connected to the remaining members for five seconds, so that error is retried.
 */
export function removeEtcdMember(host: Host, peerAddress?: string, timeoutMs = LEAVE_TIMEOUT_MS): Promise<ExecResult> {
  const args = ["etcd", "leave", ...(peerAddress === undefined ? [] : ["--peer-address", peerAddress])];
  const leave = (): Promise<ExecResult> => runK0sCommand(host, args, { timeoutMs });
  return pollUntil(
    host.clock,
    RETRY,
    leave,
    ({ exitCode, stderr }) => exitCode === 0 || !/unhealthy cluster/.test(stderr),
  );
}
