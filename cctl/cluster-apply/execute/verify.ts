/** Waits until every machine that was not skipped is healthy and matches the file. */
import type { NodeAnswer } from "../../../api/wire.ts";
import { type AppError, fail, formatErrorOnOneLine } from "../../../lib/core/app-error.ts";
import { type Result, ok } from "../../../lib/core/result.ts";
import { pollUntil } from "../../../lib/wait/poll.ts";
import { mapConcurrently } from "../../nodes/many-nodes.ts";
import { escapeControlChars } from "../../output/printable.ts";
import {
  longestAddonTimeoutMs,
  listUnfinishedAddons,
  type HealthEvaluation,
  evaluateMachineHealth,
} from "../plan/health.ts";
import type { ClusterPlan, PlannedMachine } from "../model.ts";
import { usesCni } from "../../../k0s/pod-network.ts";
import { type ApplySession, findCurrentClient, interruptedFailure } from "../session.ts";

/** After a change, images may have to be pulled before a node is Ready or an add-on is installed. */
const SETTLE_TIMEOUT_MS = 10 * 60_000;
const POLLING = { intervalMs: 1_000, maxIntervalMs: 15_000 };

/** Returns the labels of the machines that are degraded for reasons that do not fail the run. */
export async function verifyMachines(
  session: ApplySession,
  plan: ClusterPlan,
): Promise<Result<readonly string[], AppError>> {
  const { context, changes, report, initialStatuses, request, waitMs } = session;
  const documents = plan.machines.map(({ document }) => document);
  // Without a worker, or before the operator has installed a CNI, waiting for an add-on's pods would be in vain.
  const canRunPods =
    documents.some(({ role }) => role !== "controller") && documents.every((one) => !usesCni(one, "custom"));
  const verdicts = new Map<string, NodeAnswer["health"]["verdict"]>();
  const evaluate = ({ label, document }: PlannedMachine, status: NodeAnswer): HealthEvaluation => {
    verdicts.set(label, status.health.verdict);
    const before = initialStatuses.get(label);
    const { problems, warnings } = evaluateMachineHealth(status, { before, document, skip: request.skip });
    const isNew = before?.bootstrapped !== true;
    // An apply has already waited for the add-ons that it changed, and the node's report may be older than that.
    const isReportCurrent = changes.isEmpty() && status.addons !== undefined;
    const addons = isNew || isReportCurrent ? listUnfinishedAddons(status, document) : [];
    return isNew && canRunPods
      ? { problems: [...problems, ...addons], warnings }
      : { problems, warnings: [...warnings, ...addons] };
  };
  // If nothing has changed, the snapshot is still current.
  const results = new Map(changes.isEmpty() ? plan.machines.map((one) => [one, evaluate(one, one.status)]) : []);
  const listFailing = (): readonly PlannedMachine[] =>
    plan.machines.filter((one) => results.get(one)?.problems.length !== 0);
  const addonTimeoutsMs = documents.map(longestAddonTimeoutMs);
  const timeoutMs = changes.isEmpty() ? waitMs : Math.max(waitMs, SETTLE_TIMEOUT_MS, ...addonTimeoutsMs);
  await pollUntil(context.clock, { ...POLLING, timeoutMs, signal: context.io.signal }, async () => {
    await mapConcurrently(listFailing(), async (one) => {
      const response = await findCurrentClient(session, one).get("/v1/node");
      const result = response.ok
        ? evaluate(one, response.value.json)
        : { problems: [formatErrorOnOneLine(response.error)], warnings: [] };
      results.set(one, result);
      if (result.problems[0] !== undefined) report(one.label, `waiting for it to be healthy: ${result.problems[0]}`);
    });
    return listFailing().length === 0;
  });
  if (context.io.signal.aborted) return interruptedFailure();
  for (const [{ label }, { warnings }] of results)
    for (const warning of warnings) context.io.err(`${escapeControlChars(`${label}: warning: ${warning}`)}\n`);
  const failing = listFailing();
  if (failing[0] === undefined)
    return ok(plan.machines.flatMap(({ label }) => (verdicts.get(label) === "degraded" ? label : [])));
  const names = failing.map(({ label }) => label).join(", ");
  return fail("unhealthy", `${names} ${failing.length === 1 ? "is" : "are"} not healthy`, {
    details: failing.flatMap((one) => (results.get(one)?.problems ?? []).map((problem) => `${one.label}: ${problem}`)),
    hint: `cctl status ${findCurrentClient(session, failing[0]).name}`,
  });
}

/** A dry run does not wait for health, but must not pass over a machine that would fail the real run. */
export function warnAboutUnhealthyMachines({ context, request }: ApplySession, { machines }: ClusterPlan): void {
  for (const { label, status, document } of machines.filter((one) => one.status.bootstrapped)) {
    for (const problem of evaluateMachineHealth(status, { before: status, document, skip: request.skip }).problems)
      context.io.err(`${escapeControlChars(`${label}: warning: not healthy: ${problem}`)}\n`);
  }
}
