/** Reads the state of the file's machines, once each has finished what it is doing. */
import { isInHubNetwork } from "../../../config/cluster/hub.ts";
import { type AppError, fail } from "../../../lib/core/app-error.ts";
import { type Result, collectResults, ok } from "../../../lib/core/result.ts";
import { pollUntil } from "../../../lib/wait/poll.ts";
import type { NodeClient } from "../../client/client.ts";
import { POLL_INTERVAL_MS } from "../../cluster/join.ts";
import type { Known, NodeSnapshot } from "../../engine/model.ts";
import { findOpenOperation, inspectNode } from "../../engine/snapshot.ts";
import { mapConcurrently } from "../../nodes/many-nodes.ts";
import { formatOperationProgress } from "../../shell/follow.ts";
import { stripNodeNameFromError } from "../../store/pins.ts";
import type { FoundMachine, InspectedMachine } from "../model.ts";
import { longestAddonTimeoutMs } from "../../documents/health.ts";
import type { ApplySession } from "../session.ts";

/** An apply may wait twelve minutes for Helm, after it has restarted k0s. */
const MIN_OPERATION_WAIT_MS = 20 * 60_000;

export async function inspectMachines(
  session: ApplySession,
  machines: readonly FoundMachine[],
): Promise<Result<readonly InspectedMachine[], AppError>> {
  const inspected = await mapConcurrently(machines, async (found) => {
    const { client, machine } = found;
    const node = await inspectWhenIdle(session, client, machine.name);
    const isThroughTunnel = isInHubNetwork(session.cluster.hub?.network, found.pin.address);
    if (node.ok) return ok({ ...found, ...node.value, isThroughTunnel });
    return fail(node.error.code, `failed to query ${client.label}`, {
      cause: stripNodeNameFromError(client.label, node.error),
    });
  });
  return collectResults(inspected);
}

/** Inspects a node. One that is running an operation is inspected again when that has ended. */
export async function inspectWhenIdle(
  { context, report, waitMs }: ApplySession,
  client: NodeClient,
  label: string,
): Promise<Known<NodeSnapshot>> {
  const first = await inspectNode(client, label);
  if (!first.ok || first.value.running === undefined) return first;
  const isRunning = (open: Awaited<ReturnType<typeof findOpenOperation>>): boolean =>
    open.ok && open.value !== undefined && open.value.phase !== "awaiting-confirmation";
  const open = await pollUntil(
    context.clock,
    {
      intervalMs: POLL_INTERVAL_MS,
      timeoutMs: Math.max(waitMs, MIN_OPERATION_WAIT_MS + longestAddonTimeoutMs(first.value.current?.document)),
      signal: context.io.signal,
      onWait: (result) => {
        if (result.ok) report(label, `waiting for ${formatOperationProgress(result.value)}`);
      },
    },
    () => findOpenOperation(client),
    (result) => !isRunning(result),
  );
  if (!open.ok) return open;
  return isRunning(open)
    ? fail("busy", `timed out waiting for ${formatOperationProgress(open.value)}`)
    : inspectNode(client, label);
}
