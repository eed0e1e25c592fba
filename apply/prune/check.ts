/** Checks an apply that drops objects from `manifests` against the cluster, and adds the deletions to its plan. */
import type { Removal } from "../../api/wire.ts";
import { findDataOwners, listStackMembers } from "../../k0s/manifests/members.ts";
import { manifestStackPath } from "../../k0s/manifests/query.ts";
import { formatObjectName } from "../../k0s/objects/batch.ts";
import { type AppError, appError } from "../../lib/core/app-error.ts";
import type { Finding } from "../../lib/core/finding.ts";
import { formatNameList } from "../../lib/core/name-list.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok } from "../../lib/core/result.ts";
import type { ApplyPlan } from "../plan.ts";
import { type ApplyRefusal, type ParsedApply, applyRefusal, refusalFromError } from "../service/model.ts";
import { type PrunedStack, describePruning, findRefusedDeletions, selectPrunedObjects } from "./plan.ts";

type PruneRequest = Pick<ParsedApply, "running" | "proposal" | "prune">;

const MAX_NAMES = 10;
const ROLLBACK_NOTE = "a rollback creates the deleted objects again, as their manifests describe them";

const refuseUnchecked = (stack: string, cause: AppError): ApplyRefusal =>
  refusalFromError(
    503,
    appError(cause.code, `failed to find out what k0s would delete from stack ${stack}`, {
      cause,
      hint: "check the cluster with `cctl status`, and apply again once Kubernetes responds",
    }),
  );

export async function addPruningToPlan(
  host: Host,
  plan: ApplyPlan,
  request: PruneRequest,
): Promise<ApplyPlan | ApplyRefusal> {
  const { running, proposal } = request;
  if (plan.diff.pruned.length === 0) return plan;
  const prunes: PrunedStack[] = [];
  const removed: Removal[] = [];
  const lines: string[] = [];
  for (const stack of plan.diff.pruned) {
    const change = { stack, running, proposal };
    const members = await listStackMembers(host, stack);
    if (!members.ok) return refuseUnchecked(stack, members.error);
    const pruned = selectPrunedObjects(change, members.value);
    const dataOwners = pruned.length === 0 ? ok(new Map()) : await findDataOwners(host);
    if (!dataOwners.ok) return refuseUnchecked(stack, dataOwners.error);
    removed.push(...findRefusedDeletions(change, pruned, dataOwners.value));
    lines.push(...describePruning(change, members.value, pruned));
    const objects = pruned.map(({ owners: _owners, finalizers: _finalizers, ...id }) => id);
    prunes.push({ stack, objects, isDropped: proposal.manifests.every(({ name }) => name !== stack) });
  }
  if (removed.length > 0) {
    const names = removed.map(({ name }) => name);
    const error = `--prune does not delete ${formatNameList(names, MAX_NAMES)}; nothing was changed`;
    return applyRefusal(409, "immutable", error, { refused: { fields: [], removed } });
  }
  const mayRollBack = plan.undo.length > 0 && prunes.some(({ objects }) => objects.length > 0);
  const undo = mayRollBack ? [...plan.undo, ROLLBACK_NOTE] : plan.undo;
  return { ...plan, prunes, consequences: [...plan.consequences, ...lines], undo };
}

/**
 * Warns about the named stacks that lose nothing in this apply. That is no error, because a command that was
 * interrupted must be able to run again.
 */
export async function lintIdlePrunes(host: Host, { diff }: ApplyPlan, request: PruneRequest): Promise<Finding[]> {
  const { running, proposal, prune = [] } = request;
  const stacks = [...new Set([...running.manifests, ...proposal.manifests].map(({ name }) => name))];
  const findings: Finding[] = [];
  const warn = (message: string, hint: string): void =>
    void findings.push({ severity: "warning", code: "prune", path: "manifests", message, hint });
  for (const stack of prune.filter((name) => !diff.pruned.includes(name))) {
    // A stack that was handed over has no directory, and one that was dropped keeps an empty one for a while.
    const files = await host.files.list(manifestStackPath(stack));
    const isRead = files.ok && (files.value.length === 0 || stacks.includes(stack));
    const members = isRead ? await listStackMembers(host, stack) : ok([]);
    const left = members.ok ? selectPrunedObjects({ stack, proposal: running }, members.value) : [];
    if (left.length > 0) {
      warn(
        `these objects were dropped from stack ${stack}, but still exist: ${formatNameList(left.map(formatObjectName), MAX_NAMES)}`,
        "they may still be terminating; `cctl status` shows whether k0s rejects the stack, and `kubectl describe` what an object waits for",
      );
    } else if (!isRead && !stacks.includes(stack)) {
      warn(
        `--prune ${stack} has no effect: there is no stack of this name, or it is already deleted`,
        stacks.length === 0 ? "manifests lists no stack" : `the stacks are ${formatNameList(stacks, MAX_NAMES)}`,
      );
    }
  }
  return findings;
}
