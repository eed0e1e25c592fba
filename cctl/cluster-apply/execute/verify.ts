/** Waits until every machine that was not skipped is healthy and matches the file, and the workloads are ready. */
import { formatRunningWorkload } from "../../../api/messages/restored-workload.ts";
import type { NodeAnswer } from "../../../api/wire.ts";
import { type AppError, fail, formatErrorOnOneLine } from "../../../lib/core/app-error.ts";
import { type Result, ok } from "../../../lib/core/result.ts";
import { pollUntil } from "../../../lib/wait/poll.ts";
import { printRestoredGrants } from "../../actions/restored-grants.ts";
import { waitForRestoredWorkload } from "../../commands/restore/wait.ts";
import { mapConcurrently } from "../../nodes/many-nodes.ts";
import { escapeControlChars, formatShortDuration } from "../../output/printable.ts";
import {
  longestAddonTimeoutMs,
  canRunPods,
  evaluateAddons,
  listClusterDifferences,
  type HealthEvaluation,
  evaluateMachineHealth,
  withFixes,
} from "../../documents/health.ts";
import { evaluateWorkloads, withoutWorkloadChecks } from "../../documents/workloads.ts";
import type { ClusterPlan, PlannedMachine } from "../model.ts";
import { type ApplySession, findCurrentClient, interruptedFailure } from "../session.ts";

/** After a change, images may have to be pulled before a node is Ready or an add-on is installed. */
const SETTLE_TIMEOUT_MS = 10 * 60_000;
/** For this long after a change, a node may still report a paused upgrade that the change has ended. */
const ADDON_REPORT_MAX_AGE_MS = 90_000;
const POLLING = { intervalMs: 1_000, maxIntervalMs: 15_000 };

/** Returns the labels of the machines that are degraded for reasons that do not fail the run. */
export async function verifyMachines(
  session: ApplySession,
  plan: ClusterPlan,
): Promise<Result<readonly string[], AppError>> {
  const { context, changes, report, initialStatuses, request, waitMs } = session;
  const runsPods = canRunPods(plan.machines);
  const machines = new Set(plan.machines.map(({ label }) => label.toLowerCase()));
  const statuses = new Map<string, NodeAnswer>();
  const evaluate = ({ label, document }: PlannedMachine, status: NodeAnswer): HealthEvaluation => {
    statuses.set(label, status);
    const expectations = { before: initialStatuses.get(label), document, skip: request.skip };
    const health = evaluateMachineHealth(runsPods ? withoutWorkloadChecks(status) : status, expectations);
    const workloads = evaluateWorkloads(status, { runsPods, machines });
    const addons = evaluateAddons({ status, document }, runsPods);
    return {
      problems: [...new Set([...health.problems, ...addons.problems, ...workloads.problems])],
      warnings: [...health.warnings, ...addons.warnings, ...workloads.warnings],
    };
  };
  const startedMs = context.clock.monotonicMs();
  const isWaitingInVain = (): boolean =>
    (changes.isEmpty() || context.clock.monotonicMs() - startedMs > ADDON_REPORT_MAX_AGE_MS) &&
    [...statuses.values()].some(({ addons = [] }) => addons.some(({ paused }) => paused));
  // If nothing has changed, the snapshot is still current.
  const results = new Map(changes.isEmpty() ? plan.machines.map((one) => [one, evaluate(one, one.status)]) : []);
  const listFailing = (): readonly PlannedMachine[] =>
    plan.machines.filter((one) => results.get(one)?.problems.length !== 0);
  const addonTimeoutsMs = plan.machines.map(({ document }) => longestAddonTimeoutMs(document));
  const timeoutMs = changes.isEmpty() ? waitMs : Math.max(waitMs, SETTLE_TIMEOUT_MS, ...addonTimeoutsMs);
  const wait = formatShortDuration(timeoutMs / 1000).replace(/(?<=\D)0\D$/, "");
  await pollUntil(context.clock, { ...POLLING, timeoutMs, signal: context.io.signal }, async () => {
    await mapConcurrently(listFailing(), async (one) => {
      const response = await findCurrentClient(session, one).get("/v1/node");
      const result = response.ok
        ? evaluate(one, response.value.json)
        : { problems: [formatErrorOnOneLine(response.error)], warnings: [] };
      results.set(one, result);
      if (result.problems[0] !== undefined && !isWaitingInVain())
        report(one.label, `waiting up to ${wait} for it to be healthy: ${result.problems[0]}`);
    });
    return listFailing().length === 0 || isWaitingInVain();
  });
  if (context.io.signal.aborted) return interruptedFailure();
  const clusterId = [...statuses.values()].find(({ role, clusterID }) => role !== "worker" && clusterID)?.clusterID;
  const recorded = clusterId === undefined ? ok(undefined) : await session.record.save([], { clusterId });
  if (!recorded.ok) return recorded;
  for (const [{ label }, { warnings }] of results)
    for (const warning of warnings) context.io.err(`${escapeControlChars(`${label}: warning: ${warning}`)}\n`);
  const failing = listFailing();
  if (failing[0] === undefined)
    return ok(plan.machines.flatMap(({ label }) => (statuses.get(label)?.health.verdict === "degraded" ? label : [])));
  const names = failing.map(({ label }) => label).join(", ");
  return fail("unhealthy", `${names} ${failing.length === 1 ? "is" : "are"} not healthy`, {
    details: failing.flatMap((one) =>
      withFixes(results.get(one)?.problems ?? [], statuses.get(one.label)).map((problem) => `${one.label}: ${problem}`),
    ),
    hint: `cctl status ${findCurrentClient(session, failing[0]).name}`,
  });
}

/** Waits until the backup's Nodes and pods run again. It does nothing unless the run has `--restore`. */
export async function waitForRestoredCluster(
  session: ApplySession,
  { machines, request }: ClusterPlan,
): Promise<Result<unknown, AppError>> {
  const { context, waitMs } = session;
  const restored = machines.find(({ status }) => status.bootstrapped && status.restore !== undefined);
  if (request.restore === undefined || restored === undefined) return ok(undefined);
  const client = findCurrentClient(session, restored);
  const running = await waitForRestoredWorkload(context, client, Math.max(waitMs, SETTLE_TIMEOUT_MS));
  if (running.ok && request.restore.isFinished !== true)
    session.report(restored.label, formatRunningWorkload(running.value));
  if (running.ok && !session.changes.isEmpty()) await printRestoredGrants(context, client);
  return running;
}

/**
 * A dry run does not wait for health, but warns about a machine that would fail the real run. It fails if part of
 * the file is not in force and the plan has nothing that could change that.
 */
export function verifyDryRun(
  { context, request }: ApplySession,
  { machines, phases }: ClusterPlan,
): Result<void, AppError> {
  // A workload may be down only because it runs on a skipped machine, which does not fail the real run.
  const compared =
    request.skip.size === 0 ? machines : machines.map((one) => ({ ...one, status: withoutWorkloadChecks(one.status) }));
  const details = phases.length === 0 ? listClusterDifferences(compared) : [];
  for (const { label, status, document } of machines.filter((one) => one.status.bootstrapped)) {
    const { problems } = evaluateMachineHealth(status, { before: status, document, skip: request.skip });
    for (const problem of problems.filter((one) => !details.includes(`${label}: ${one}`)))
      context.io.err(`${escapeControlChars(`${label}: warning: not healthy: ${problem}`)}\n`);
  }
  if (details.length === 0) return ok(undefined);
  return fail("unhealthy", "there is nothing to apply, but parts of the file are not in force", { details });
}
