/**
 * The one door to the program k0s: every call of it has an end. `k0s status` waits for a socket that may never answer,
 * `k0s etcd member-list` and `leave` for a quorum that may never come back. test/architecture.test.ts holds this.
 */
import type { ExecRequest, ExecResult, Host } from "../lib/core/ports.ts";
import { K0S_BINARY } from "./paths.ts";

/** A cold start of a program of 250 MB from a slow disk, and its answer. */
const CALL_TIMEOUT_MS = 30_000;

export function callK0s(
  host: Pick<Host, "exec">,
  args: readonly string[],
  more: Pick<ExecRequest, "timeoutMs" | "stdin" | "maxOutputBytes" | "env"> = {},
): Promise<ExecResult> {
  return host.exec({ argv: [K0S_BINARY, ...args], timeoutMs: CALL_TIMEOUT_MS, ...more });
}
