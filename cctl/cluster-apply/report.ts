/** Prints the end of `cctl cluster apply`. With JSON or YAML output that is one object, whatever the outcome. */
import { getMachineEndpoint } from "../../config/cluster/model.ts";
import { type AppError, hasErrorCode } from "../../lib/core/app-error.ts";
import { err, ok } from "../../lib/core/result.ts";
import { cctlExitCodes } from "../cli/context.ts";
import { createNodeClient } from "../client/client.ts";
import { withChangeRecord } from "../engine/execute.ts";
import type { Known } from "../engine/model.ts";
import { type ReportedMachine, type RunSummary, buildRunReport } from "../engine/report.ts";
import { mapConcurrently, queryWithDeadline } from "../nodes/many-nodes.ts";
import { LIST_DEADLINE } from "../nodes/query-nodes.ts";
import { printJsonOrYaml } from "../shell/print-response.ts";
import { withUnsavedNode } from "../store/store.ts";
import { type ClusterPlan, type PlannedMachine, isNamedIn, listSkippedMachines, listUnlistedMembers } from "./model.ts";
import { describeTrust, isPlanRefused, listApplications, listDroppedPeers, listSteps, toLines } from "./output.ts";
import { listConflicts } from "./plan/conflicts.ts";
import { toRestoreJson } from "./restore-output.ts";
import type { ApplySession } from "./session.ts";

export interface ApplyResult {
  readonly text: string;
  /** What a successful run adds to the JSON or YAML output. */
  readonly fields?: object;
}

export async function reportRun(session: ApplySession, result: Known<ApplyResult>): Promise<Known<number>> {
  const { context, cluster, changes, plans } = session;
  // A failed add-on comes with its own way forward, and running the command again does not retry it.
  const canContinue = !changes.isEmpty() && !result.ok && !hasErrorCode(result.error, "chart-failed");
  const hint = canContinue ? "fix the cause, then run the same command again to continue" : undefined;
  const error = result.ok ? undefined : withChangeRecord(result.error, changes, hint);
  if (context.output !== "text") {
    const plan = plans.at(-1);
    const machines = await listReportedMachines(session, plan);
    printJsonOrYaml(context, {
      ...buildRunReport({ status: plan && findPlanStatus(plan, error), error, changes, machines }),
      cluster: cluster.name,
      ...(plan && toPlanJson(plan)),
      ...toBackupsJson(plans),
      ...(changes.keptVolumes.length > 0 && { keptVolumes: changes.keptVolumes }),
      ...(result.ok && result.value.fields),
    });
  } else if (result.ok) context.io.out(result.value.text);
  return error === undefined ? ok(cctlExitCodes.done) : err(error);
}

function findPlanStatus(plan: ClusterPlan, error: AppError | undefined): RunSummary["status"] {
  if (isPlanRefused(plan)) return "refused";
  return error === undefined && plan.request.isDryRun && plan.phases.length > 0 ? "planned" : undefined;
}

/** The statuses in a plan are out of date once it has run, so the machines are queried again. */
async function listReportedMachines(
  { context, cluster, request, clients, initialPins }: ApplySession,
  plan: ClusterPlan | undefined,
): Promise<readonly ReportedMachine[]> {
  const planned = plan?.machines.map((one) => ({ label: one.label, status: one.status, fields: toMachineJson(one) }));
  if (plan && planned && (request.isDryRun || isPlanRefused(plan))) return planned;
  const listed = cluster.machines.filter((machine) => !isNamedIn(request.skip, machine));
  const machines: readonly ReportedMachine[] =
    planned ?? listed.map(({ name, role }) => ({ label: name, fields: { role } }));
  return mapConcurrently(machines, async (one) => {
    const pin = clients.get(one.label)?.pin ?? initialPins.get(one.label);
    const address = pin && getMachineEndpoint(pin);
    if (pin === undefined || address === undefined) return one;
    const store = withUnsavedNode(context.store, { address, pinned: pin });
    // The run may have failed because a machine is off, and its report must not wait long for that one again.
    const response = await queryWithDeadline(context, { ...one, ...LIST_DEADLINE }, async (limited) => {
      const client = await createNodeClient({ ...limited, store }, pin.address);
      return client.ok ? client.value.get("/v1/node") : client;
    });
    return { ...one, status: response.ok ? response.value.json : undefined };
  });
}

/** The JSON of a plan has neither documents nor the values of secrets. */
function toMachineJson(one: PlannedMachine): object {
  const { machine, pin, action, trust, answer, problems, status, volumeRestore } = one;
  return {
    role: machine.role,
    address: pin.address,
    fingerprint: pin.fingerprint,
    ...(status.clusterID === undefined ? {} : { clusterID: status.clusterID }),
    trust: describeTrust(trust),
    action,
    ...(answer === undefined ? {} : { answer }),
    ...(Object.keys(one.secrets).length > 0 && { secrets: Object.keys(one.secrets) }),
    ...(typeof one.k0s === "object" && { k0s: one.k0s }),
    ...(one.storage && { storage: one.storage.plan }),
    ...(one.bundles && { imageBundles: one.bundles.map(({ name, path }) => ({ name, path })) }),
    ...(volumeRestore && { volumeData: volumeRestore.plan }),
    problems: toLines(problems),
  };
}

/** Only the first plan of a run speaks of backups. */
function toBackupsJson(plans: readonly ClusterPlan[]): object {
  const [first] = plans;
  const conflicts = [...new Map(plans.flatMap(listConflicts).map((each) => [each.subject, each])).values()];
  return {
    ...(conflicts.length > 0 && { conflicts }),
    ...(first?.restore && { restore: toRestoreJson(first, first.restore) }),
    ...(first?.unusedBackup && { unusedBackup: first.unusedBackup.name }),
  };
}

function toPlanJson(plan: ClusterPlan): object {
  const unlisted = listUnlistedMembers(plan);
  const applications = listApplications(plan).map(({ name, notes }) => ({ name, data: notes }));
  return {
    ...(plan.founder === undefined ? {} : { founder: plan.founder }),
    ...(unlisted.ok && { unlisted: unlisted.value.map(({ name }) => name) }),
    skipped: listSkippedMachines(plan).map(({ name }) => name),
    leaving: plan.departures.map(({ name, pin, reset, volumeClaims, volumes, problems }) => ({
      name,
      address: pin?.address,
      reset: reset?.plan,
      volumeClaims,
      volumes,
      problems: toLines(problems),
    })),
    ...(applications.length > 0 && { applications }),
    steps: isPlanRefused(plan) ? [] : listSteps(plan),
    warnings: listDroppedPeers(plan),
    problems: toLines(plan.problems),
  };
}
