/** The part of `cctl apply` that gives a worker's Node its taints, through the controller that `--controller` names. */
import type { ApplyAnswer } from "../../api/wire.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT, parseDocument } from "../../config/load.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { FlagSpec, ParsedArguments } from "../../lib/core/arguments.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { type CctlContext, cctlExitCodes } from "../cli/context.ts";
import { createNodeClient, type NodeClient } from "../client/client.ts";
import { refuseIfChangePending } from "../actions/confirm.ts";
import { buildTaintsRequest, listControllerChanges, sendTaintsRequest } from "../actions/worker-taints.ts";
import { formatKubernetesNodeChanges } from "../output/plan.ts";
import { escapeControlChars } from "../output/printable.ts";

export const controllerFlag: FlagSpec = {
  name: "controller",
  value: "ADDR",
  help: "Change a worker's taints through this controller",
};

/** Runs once the worker has the document, and returns the command's exit code. */
export type TaintsStep = () => Promise<Result<number, AppError>>;

interface WorkerApply {
  readonly worker: NodeClient;
  readonly text: string;
  readonly plan: ApplyAnswer;
}

/** Checks everything before the worker changes. Returns undefined if no change needs a controller. */
export async function prepareTaintsStep(
  context: CctlContext,
  { flags }: ParsedArguments,
  { worker, text, plan }: WorkerApply,
): Promise<Result<TaintsStep | undefined, AppError>> {
  const changes = listControllerChanges(plan);
  if (plan.kubernetesNode === undefined || changes.length === 0) return ok(undefined);
  const { document } = parseDocument(text, { nowMs: NOW_MS_FOR_APPLIED_DOCUMENT });
  if (document === undefined)
    return fail("invalid-document", "the document is invalid for this client, so its taints are unknown");
  const name = document.node.name ?? plan.kubernetesNode.name;
  const [file, through] = [flags.get("file"), flags.get("controller")];
  const remaining = `Node ${escapeControlChars(name)} still needs: ${formatKubernetesNodeChanges(changes)}`;
  const hint = `cctl apply ${worker.name} --file ${file ?? "FILE"} --controller ${through ?? "CONTROLLER"}`;
  if (through === undefined) {
    // After the apply, --previous would mean another document, so there would be no command to suggest.
    if (file === undefined) {
      return fail("needs-controller", "a worker cannot change its own taints; nothing was changed", {
        hint: `cctl apply ${worker.name} --previous --controller CONTROLLER`,
      });
    }
    const message = `a worker cannot change its own taints; ${remaining}`;
    return ok(
      async () =>
        (await deferWhilePending(context, worker, remaining, hint)) ?? fail("needs-controller", message, { hint }),
    );
  }
  const controller = await createNodeClient(context, through);
  if (!controller.ok) return controller;
  const sameCluster = await requireSameCluster(worker, controller.value);
  if (!sameCluster.ok) return sameCluster;
  const request = buildTaintsRequest(name, document, changes);
  const checked = await sendTaintsRequest(controller.value, request, { isDryRun: true });
  if (!checked.ok) return checked;
  return ok(async () => {
    const deferred = await deferWhilePending(context, worker, remaining, hint);
    if (deferred !== undefined) return deferred;
    const made = await sendTaintsRequest(controller.value, request, { isDryRun: false });
    if (!made.ok) return fail(made.error.code, remaining, { cause: made.error, hint });
    const print = context.output === "text" ? context.io.out : context.io.err;
    print(`Node ${escapeControlChars(name)}: ${formatKubernetesNodeChanges(made.value.changes) || "unchanged"}\n`);
    return ok(cctlExitCodes.done);
  });
}

/** A document that awaits confirmation may still roll back, so its taints have to wait. */
async function deferWhilePending(
  context: CctlContext,
  worker: NodeClient,
  remaining: string,
  command: string,
): Promise<Result<number, AppError> | undefined> {
  const settled = await refuseIfChangePending(worker);
  if (settled.ok) return undefined;
  if (settled.error.code !== "busy")
    return fail(settled.error.code, remaining, { cause: settled.error, hint: command });
  context.io.err(`${remaining}; after you confirm, run: ${command}\n`);
  return ok(cctlExitCodes.done);
}

/** Another cluster may have a Node of the same name. */
async function requireSameCluster(worker: NodeClient, controller: NodeClient): Promise<Result<void, AppError>> {
  const [own, other] = await Promise.all([worker.get("/v1/node"), controller.get("/v1/node")]);
  if (!own.ok) return own;
  if (!other.ok) return other;
  const { clusterID } = own.value.json;
  if (clusterID !== undefined && clusterID === other.value.json.clusterID) return ok(undefined);
  return fail(
    "wrong-cluster",
    `${controller.label} is not known to be in the cluster of ${worker.label}; nothing was changed`,
    {
      hint: "pass a controller of the worker's cluster; `cctl status` lists each node's cluster",
    },
  );
}
