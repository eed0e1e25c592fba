/** Powers a node off and waits until it stops responding. `cctl shutdown` and `cctl cluster shutdown` share this. */
import type { ApiPath } from "../../api/requests.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { pollUntil } from "../../lib/wait/poll.ts";
import type { CctlContext } from "../cli/context.ts";
import { type ApiResponse, type NodeClient, createNodeClient, type PendingResponse } from "../client/client.ts";
import { queryWithDeadline } from "../nodes/many-nodes.ts";

/** This covers the time limits of k0s's unit and of corium-pods.service, after which the API stops. */
export const POWER_OFF_TIMEOUT_MS = 14 * 60_000;
const PROBE_TIMEOUT_MS = 20_000;
/** A machine that is off drops packets, so each probe of it takes this long. TCP resends a lost one within that time. */
const PROBE_TCP_TIMEOUT_MS = 2_000;
const PROBE_INTERVAL_MS = 1_000;
/** One failed probe can be a lost packet or a restart of the API. */
const SILENT_PROBES = 3;

export const POWER_OFF_CAVEAT =
  "the power state is unknown: a machine still unmounts its disks after it stops responding, so check that it is off before you cut the power";

export const requestPowerOff = (client: NodeClient): Promise<Result<ApiResponse, AppError>> =>
  client.post("/v1/lifecycle/shutdown", {});

/** Sends a GET request to a node, which counts as unreachable if it does not respond in time. */
export const getWithDeadline = <Path extends ApiPath<"GET">>(
  context: CctlContext,
  node: string,
  path: Path,
  { withinMs = PROBE_TIMEOUT_MS, tcpTimeoutMs }: { readonly withinMs?: number; readonly tcpTimeoutMs?: number } = {},
): PendingResponse<"GET", Path> =>
  queryWithDeadline(context, { label: node, withinMs }, async (limited) => {
    const client = await createNodeClient(limited, node, { tcpTimeoutMs });
    return client.ok ? client.value.get(path) : client;
  });

export async function waitUntilNodeIsSilent(
  context: CctlContext,
  { name, label }: Pick<NodeClient, "name" | "label">,
): Promise<Result<void, AppError>> {
  const { signal } = context.io;
  let silentProbes = 0;
  const wait = { intervalMs: PROBE_INTERVAL_MS, timeoutMs: POWER_OFF_TIMEOUT_MS, signal };
  const isSilent = await pollUntil(context.clock, wait, async () => {
    const response = await getWithDeadline(context, name, "/v1/health", { tcpTimeoutMs: PROBE_TCP_TIMEOUT_MS });
    silentProbes = !response.ok && response.error.code === "unreachable" ? silentProbes + 1 : 0;
    return silentProbes >= SILENT_PROBES;
  });
  if (isSilent) return ok(undefined);
  if (signal.aborted) return fail("interrupted", `stopped waiting; ${label} continues to shut down`);
  return fail(
    "timeout",
    `${label} still responds ${POWER_OFF_TIMEOUT_MS / 60_000} min after it accepted the shutdown`,
    {
      hint: `cctl operations ${name}; cctl logs ${name} corium-pods`,
    },
  );
}
