/**
 * The only place that runs the k0s binary, so that every call has a timeout. `k0s status` can wait forever for a
 * socket, and `k0s etcd member-list` and `leave` for a quorum. test/architecture.test.ts enforces this.
 */
import type { ExecRequest, ExecResult, Host } from "../lib/core/ports.ts";
import { K0S_BINARY } from "./paths.ts";

/** The default timeout allows for a cold start of the 250 MB binary from a slow disk. */
const CALL_TIMEOUT_MS = 30_000;

export function runK0sCommand(
  host: Pick<Host, "exec">,
  args: readonly string[],
  options: Pick<ExecRequest, "timeoutMs" | "stdin" | "maxOutputBytes" | "env"> = {},
): Promise<ExecResult> {
  return host.exec({ argv: [K0S_BINARY, ...args], timeoutMs: CALL_TIMEOUT_MS, ...options });
}
