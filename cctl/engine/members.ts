/** Drains and removes the members of a cluster, through any of its controllers. */
import type { AppError } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { followOperation } from "../shell/follow.ts";
import { type NodeFailure, forEachNode } from "./for-each-node.ts";
import type { RunNode } from "./model.ts";
import { type RetryOptions, callAnyController } from "./quorum.ts";
import { isOutcomeUnknown } from "./record.ts";
import type { Run } from "./run.ts";

export interface MemberNode extends RunNode {
  /** The member's name in Kubernetes, which is its host name in lower case. */
  readonly name: string;
}

export interface DrainOptions {
  /** Marks the cordons as an upgrade's, so that a later upgrade removes them if this one is interrupted. */
  readonly isForUpgrade?: boolean;
  readonly retry?: RetryOptions;
  /** Runs before each node's drain, which may take ten minutes. */
  readonly beforeEach?: () => Promise<Result<unknown, AppError>>;
}

/**
 * Cordons all nodes first, so that no pod moves to one that is drained next. The drains then go one at a time, because
 * a controller runs only one operation at a time.
 */
export async function drainNodes<N extends MemberNode>(
  run: Run,
  nodes: readonly N[],
  { isForUpgrade = false, retry, beforeEach }: DrainOptions = {},
): Promise<readonly NodeFailure<N>[]> {
  const cordonPath = isForUpgrade ? "/v1/lifecycle/cordon?upgrade=true" : "/v1/lifecycle/cordon";
  const notCordoned = await forEachNode(run, nodes, {
    keepsK0sRunning: true,
    work: (node) =>
      callAnyController(
        run,
        async (client) => run.changes.track(node, "", "cordoned", await client.post(cordonPath, { node: node.name })),
        retry,
      ),
  });
  if (notCordoned.length > 0) return notCordoned;
  return forEachNode(run, nodes, {
    keepsK0sRunning: true,
    async work(node) {
      const ready = (await beforeEach?.()) ?? ok(undefined);
      if (!ready.ok) return ready;
      run.report(node.label, "draining");
      const drained = await callAnyController(
        run,
        async (client) => {
          const started = await client.post("/v1/lifecycle/drain", { node: node.name });
          return started.ok ? followOperation(run.context, client, started.value.json.operation) : started;
        },
        retry,
      );
      if (drained.ok) run.changes.set(node, "", "drained");
      return drained;
    },
  });
}

/** Has a controller delete what etcd and Kubernetes still know of a machine. It refuses one that is running. */
export async function removeMember(
  run: Run,
  node: MemberNode,
  retry?: RetryOptions,
): Promise<Result<unknown, AppError>> {
  run.report(node.label, "removing it from the cluster");
  const removed = await callAnyController(
    run,
    async (client) => {
      const response = await client.post("/v1/lifecycle/remove-node", { node: node.name });
      // The Node is deleted before the etcd member, so a failure may leave a part done.
      if (isOutcomeUnknown(response) || (!response.ok && response.error.code === "kubernetes"))
        run.changes.set(node, "removal", "may have started");
      return response;
    },
    retry,
  );
  if (!removed.ok) return removed;
  run.changes.set(node, "removal", undefined);
  run.changes.set(node, "removed", "from the cluster");
  return removed;
}
