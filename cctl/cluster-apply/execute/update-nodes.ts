/** Changes the labels and taints of Kubernetes Nodes. */
import type { AppError } from "../../../lib/core/app-error.ts";
import { type Result, ok } from "../../../lib/core/result.ts";
import { sendTaintsRequest } from "../../actions/worker-taints.ts";
import { failuresToResult } from "../../engine/execute.ts";
import { forEachNode } from "../../engine/for-each-node.ts";
import { callAnyController } from "../../engine/quorum.ts";
import type { Run } from "../../engine/run.ts";
import { MAX_CONCURRENT_NODES } from "../../nodes/concurrency-limit.ts";
import { taintsRequestOf } from "../discover/labels.ts";
import type { MachinePhase, PlannedMachine } from "../model.ts";
import { restoresOwnNode } from "../plan/labels.ts";

/** An earlier phase may have restarted the API servers. */
const RETRY = { retryForMs: 60_000, waitsFor: ["kubernetes"] } as const;

export async function executeNodeUpdates(
  run: Run,
  { nodes }: MachinePhase<"update-nodes">,
): Promise<Result<void, AppError>> {
  const failures = await forEachNode(run, nodes, {
    batchSize: MAX_CONCURRENT_NODES,
    async work(node) {
      run.report(node.label, "updating the labels and taints of its Node");
      const restored = restoresOwnNode(node) ? await restoreOwnNode(run, node) : ok(undefined);
      if (!restored.ok || node.taints === undefined) return restored;
      const request = taintsRequestOf(node);
      const sent = await callAnyController(
        run,
        (client) => sendTaintsRequest(client, request, { isDryRun: false }),
        RETRY,
      );
      run.changes.set(node, "taints", sent.ok ? "updated" : "not confirmed as updated");
      return sent;
    },
  });
  return failuresToResult(failures, (label) => `failed to update the Node of ${label}`);
}

/** A machine updates its own Node when it gets its document again. */
async function restoreOwnNode({ changes, etags }: Run, node: PlannedMachine): Promise<Result<unknown, AppError>> {
  const headers = { "If-Match": etags.get(node.label) ?? node.answer?.etag ?? "*" };
  return changes.track(
    node,
    "Node",
    "restored",
    await node.client.post("/v1/config", { document: node.text }, headers),
  );
}
