/** Drains a node as an operation. The node is cordoned first and stays cordoned regardless of the outcome. */
import { formatError } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok } from "../../lib/core/result.ts";
import { drainNode, setNodeCordon } from "../../k0s/nodes/drain.ts";
import type { ClusterNode } from "../../k0s/nodes/model.ts";
import type { Requester } from "../../api/records.ts";
import { describeRequester } from "../../state/requester.ts";
import {
  type OperationStartResult,
  beginOperation,
  operationBusyResult,
  type OperationHandle,
  type OperationRunnerDependencies,
} from "../../state/runner.ts";

type DrainPorts = OperationRunnerDependencies & { readonly host: Host; readonly version: string };

const STEPS = {
  cordon: { id: "drain:cordon", title: "cordon the node" },
  evict: { id: "drain:evict", title: "evict the node's pods" },
} as const;

export function startDrainOperation(ports: DrainPorts, node: ClusterNode, requester: Requester): OperationStartResult {
  const run = beginOperation(ports, "drain", requester, Object.values(STEPS));
  if (!run.ok) return operationBusyResult(run.error);
  return { kind: "begun", operation: run.value.id, ended: drain(ports.host, run.value, node, requester) };
}

async function drain(
  host: Host,
  run: OperationHandle,
  { name, isCordoned }: ClusterNode,
  requester: Requester,
): Promise<void> {
  // If the node is already cordoned, leave that cordon attributed to whoever set it.
  const cordon = async () => (isCordoned ? ok(undefined) : setNodeCordon(host, name, describeRequester(requester)));
  const evict = () => drainNode({ host, report: run.report }, name);
  const cordoned = await run.step(STEPS.cordon, cordon);
  const drained = cordoned.ok ? await run.step(STEPS.evict, evict) : cordoned;
  if (drained.ok) return run.succeed({ kind: "drained", severity: "info", message: `${name} was drained` });
  const { error } = drained;
  const cordonNote = cordoned.ok && error.code !== "no-node" ? "; the node stays cordoned" : "";
  run.fail(formatError(error), { kind: "drain-failed", severity: "error", message: `${error.message}${cordonNote}` });
}
