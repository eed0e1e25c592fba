/** Polls one node for its status and its current or most recent operation. */
import { fail } from "../../lib/core/app-error.ts";
import { ok } from "../../lib/core/result.ts";
import { isOperationFinished } from "../../api/records.ts";
import { createNodeClient } from "../client/client.ts";
import type { CctlContext } from "../cli/context.ts";
import { formatOperationProgress } from "../shell/follow.ts";
import { queryWithDeadline } from "../nodes/many-nodes.ts";
import { queryNodeStatuses } from "../nodes/query-nodes.ts";
import { createSilentCctlContext } from "./silent-context.ts";
import type { NodePollResult, ObservedOperation } from "./views/snapshot.ts";

/** A node that takes longer than this counts as unreachable. */
const POLL_TIMEOUT_MS = 30_000;
/** How long a finished operation stays visible in the web UI. */
const FINISHED_OPERATION_RETENTION_MS = 600_000;

/**
 * Polls a node and never rejects. `onWarning` receives the warning that cctl would have printed on a terminal, or
 * undefined if there is none.
 */
export async function pollNode(
  context: CctlContext,
  address: string,
  previous: NodePollResult | undefined,
  onWarning: (text: string | undefined) => void,
): Promise<NodePollResult> {
  const now = () => ({ atMs: context.clock.nowMs(), monotonicMs: context.clock.monotonicMs() });
  try {
    let warning: string | undefined;
    const options = { names: [address], withinMs: POLL_TIMEOUT_MS };
    const notify = (message: string): void => void (warning = `cctl: ${message}\n`);
    const results = await queryNodeStatuses({ ...context, notify }, options);
    onWarning(warning);
    const status = results.ok
      ? (results.value[0]?.status ?? fail("store", "the node is no longer in the local node list"))
      : results;
    if (!status.ok) return { status, watched: previous?.watched, ...now() };
    const { node } = status.value;
    const last = previous?.watched;
    const isUnfinished = last !== undefined && !isOperationFinished(last.operation.phase);
    const id = node.operation?.id ?? (isUnfinished ? last.operation.id : undefined);
    const read = id === undefined ? undefined : await readOperation(context, address, id);
    const isKept =
      last !== undefined &&
      (isUnfinished ? node.operation !== undefined : now().atMs - last.atMs < FINISHED_OPERATION_RETENTION_MS);
    return { status: ok(node), watched: read ?? (isKept ? last : undefined), ...now() };
  } catch {
    return { status: fail("protocol", "failed to parse the node's status"), ...now() };
  }
}

async function readOperation(
  context: CctlContext,
  address: string,
  id: string,
): Promise<ObservedOperation | undefined> {
  const deadline = { label: address, withinMs: POLL_TIMEOUT_MS };
  const observed = await queryWithDeadline(createSilentCctlContext(context), deadline, async (nodeContext) => {
    const client = await createNodeClient(nodeContext, address);
    if (!client.ok) return client;
    const response = await client.value.get(`/v1/operations/${encodeURIComponent(id)}`);
    if (!response.ok) return response;
    const operation = response.value.json;
    const { confirmation } = operation;
    return ok({ operation, doing: formatOperationProgress(operation), atMs: context.clock.nowMs(), confirmation });
  });
  return observed.ok ? observed.value : undefined;
}
