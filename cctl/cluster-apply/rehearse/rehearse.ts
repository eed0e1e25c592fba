/**
 * Runs `cctl cluster apply --restore --rehearse`. It brings the spare to the state in which `cctl restore --rehearse`
 * takes a machine, and then goes on with that command's code. It never writes a cluster's record or a kubeconfig.
 */
import { describeRehearsal } from "../../../api/messages/rehearsal.ts";
import type { FirstBootRestore } from "../../../api/restore.ts";
import type { ClusterMachine } from "../../../config/cluster/model.ts";
import { parseBackupFileName } from "../../../lib/archive/names.ts";
import { fail } from "../../../lib/core/app-error.ts";
import { ok } from "../../../lib/core/result.ts";
import { pushImageBundle } from "../../actions/push-images.ts";
import { sendRecoveryKeyIfNeeded } from "../../actions/recovery-key.ts";
import { cctlExitCodes } from "../../cli/context.ts";
import { toK0sConsentHeader } from "../../cli/k0s-consent.ts";
import { type RestoreSession, followRestore, planRestore } from "../../commands/restore/command.ts";
import { verifyAndDecrypt } from "../../commands/restore/upload.ts";
import type { Known } from "../../engine/model.ts";
import { buildRunReport } from "../../engine/report.ts";
import { inspectNode } from "../../engine/snapshot.ts";
import { escapeControlChars } from "../../output/printable.ts";
import { confirmPlan } from "../../shell/change.ts";
import { printJsonOrYaml } from "../../shell/print-response.ts";
import { uploadCheckedBackup } from "../execute/uploads.ts";
import type { CheckedBackup, InspectedMachine } from "../model.ts";
import { type ApplySession, interruptedFailure } from "../session.ts";
import { type PlannedRehearsal, discoverRehearsal, selectSparePreferences } from "./discover.ts";
import { installSpare, isSpareBusy, waitForSpare } from "./install.ts";
import { findRefusal, formatPlan, toPlanJson } from "./output.ts";
import { claimSpare, pinSpare } from "./spare.ts";

/** How far the run has got, for its JSON or YAML output. */
interface Reached {
  spare?: InspectedMachine;
  plan?: PlannedRehearsal;
}

/** `timeoutMs` is how long to wait for the workload, if the operator has chosen that. */
export async function rehearseOnSpare(
  session: ApplySession,
  machine: ClusterMachine,
  timeoutMs: number | undefined,
): Promise<Known<number>> {
  const { context, cluster, changes, request } = session;
  const reached: Reached = {};
  const result = await rehearse(session, machine, timeoutMs, reached);
  if (context.output !== "text") {
    const { spare, plan } = reached;
    const node = await spare?.client.get("/v1/node");
    const fields = { address: spare?.pin.address, fingerprint: spare?.pin.fingerprint };
    const planned = result.ok && request.isDryRun ? "planned" : undefined;
    const report = buildRunReport({
      status: plan && findRefusal(plan) ? "refused" : planned,
      error: result.ok ? undefined : result.error,
      changes,
      machines: [{ label: machine.name, status: node?.ok === true ? node.value.json : undefined, fields }],
    });
    printJsonOrYaml(context, { ...report, cluster: cluster.name, ...(plan && toPlanJson(plan)) });
  }
  return result.ok ? ok(cctlExitCodes.done) : result;
}

async function rehearse(
  session: ApplySession,
  machine: ClusterMachine,
  timeoutMs: number | undefined,
  reached: Reached,
): Promise<Known<unknown>> {
  const { context, cluster, request } = session;
  const found = await findIdleSpare(session, machine);
  if (!found.ok) return found;
  const spare = (reached.spare = found.value);
  const { client } = spare;
  const prefer = selectSparePreferences(session);
  const [consent, volumeData] = [toK0sConsentHeader(request.k0sConsent), { ...session.volumeData, prefer }];
  const restore = { context, client, node: client.name, consent, volumeData, timeoutMs, prefer };
  const earlier = await findRehearsalToContinue(session, spare);
  if (!earlier.ok) return earlier;
  if (earlier.value !== undefined) {
    const { answer, operation } = earlier.value;
    const note = `${client.label} already rehearses the backup of ${answer.backup.at}; the command continues that rehearsal, and does not check your files again. To rehearse the newest backup, first run: cctl reset ${client.name} --destroy-cluster`;
    context.io.err(`${escapeControlChars(note)}\n`);
    return request.isDryRun ? ok(undefined) : followRestore(restore, answer, operation);
  }
  const discovered = await discoverRehearsal(session, spare);
  if (context.io.signal.aborted) return interruptedFailure();
  if (!discovered.ok) return discovered;
  const plan = (reached.plan = discovered.value);
  const { backup, installation } = plan;
  const question = `${installation ? `Install ${client.label}, and rehearse` : "Rehearse"} restoring cluster ${cluster.name} to its state at ${backup?.manifest.at}`;
  const agreed = await confirmPlan(context, {
    text: formatPlan(context, plan),
    error: findRefusal(plan),
    question: request.isDryRun ? undefined : question,
  });
  if (!agreed.ok || request.isDryRun) return agreed;
  if (backup === undefined) throw new Error("a rehearsal without a backup was not refused");
  const prepared = await prepareSpare(session, plan);
  return prepared.ok ? restoreOnSpare(session, restore, plan, backup) : prepared;
}

/** An interrupted run may have left the spare installing. */
async function findIdleSpare(session: ApplySession, machine: ClusterMachine): Promise<Known<InspectedMachine>> {
  const claimed = await claimSpare(session, machine);
  if (!claimed.ok || !isSpareBusy(claimed.value.status)) return claimed;
  const { client, label } = claimed.value;
  const ready = await waitForSpare(session, claimed.value);
  const node = ready.ok ? await inspectNode(client, label) : ready;
  return node.ok ? ok({ ...claimed.value, ...node.value }) : node;
}

/** Returns undefined unless a rehearsal runs or has finished. One that has failed is started again. */
async function findRehearsalToContinue(
  session: ApplySession,
  { client, status: { rehearsal, bootstrapped } }: InspectedMachine,
): Promise<Known<FirstBootRestore | undefined>> {
  if (rehearsal === undefined) return ok(undefined);
  const progress = await client.get("/v1/restore");
  if (!progress.ok) return progress;
  const { firstBoot } = progress.value.json;
  if (!bootstrapped && firstBoot?.operation === undefined) return ok(undefined);
  const isSameBackup = await isBackupOfTime(session, rehearsal.backupAt);
  if (!isSameBackup.ok) return isSameBackup;
  const { cluster } = session;
  if (firstBoot !== undefined && rehearsal.cluster === cluster.name && isSameBackup.value) return ok(firstBoot);
  const reset = `to end that rehearsal: cctl reset ${client.name} --destroy-cluster`;
  return fail("rehearsal", `${client.label} is already a rehearsal: ${describeRehearsal(rehearsal)}`, {
    hint: rehearsal.cluster === cluster.name ? `to continue it, leave out --backup; ${reset}` : reset,
  });
}

/** Returns true unless `--backup` names a backup of another time. A local file may have any name. */
async function isBackupOfTime({ context, request, volumeData }: ApplySession, at: string): Promise<Known<boolean>> {
  const named = request.restore?.backup;
  if (named === undefined) return ok(true);
  const file = await context.files.stat(named);
  if (!file.ok) return file;
  if (file.value === null) return ok(parseBackupFileName(named)?.atMs === Date.parse(at));
  const opened = await verifyAndDecrypt(context, named, volumeData.readKey);
  return opened.ok ? ok(opened.value.manifest?.at === at) : opened;
}

/** Installs the spare, and sends what its first boot needs besides the backup. */
async function prepareSpare(session: ApplySession, plan: PlannedRehearsal): Promise<Known<unknown>> {
  const { context, report, changes } = session;
  const { spare, installation, secrets } = plan;
  const { client, label } = spare;
  const pinned = await pinSpare(session, spare);
  const installed = pinned.ok && installation ? await installSpare(session, spare, installation) : pinned;
  if (!installed.ok) return installed;
  for (const file of plan.bundles) {
    report(label, `uploading image bundle ${file.name}`);
    const pushed = await pushImageBundle(context, client, file);
    if (!pushed.ok) return pushed;
    changes.set(spare, `image bundle ${file.name}`, "uploaded");
  }
  // A rehearsal refuses every change of its configuration, also if its first boot has failed.
  if (Object.keys(secrets).length === 0 || spare.status.rehearsal !== undefined) return ok(undefined);
  const keySent = await sendRecoveryKeyIfNeeded(context, client, undefined);
  return keySent.ok ? changes.track(spare, "secrets", "stored", await client.post("/v1/config", { secrets })) : keySent;
}

async function restoreOnSpare(
  { context, report, changes }: ApplySession,
  restore: RestoreSession,
  { spare, text }: PlannedRehearsal,
  backup: CheckedBackup,
): Promise<Known<unknown>> {
  report(spare.label, `uploading ${backup.name}`);
  const sent = await uploadCheckedBackup(spare.client, backup);
  if (!sent.ok) return sent;
  const body = { sha256: backup.sha256, document: text, rehearse: true };
  const change = await planRestore(restore, { file: backup.name, manifest: backup.manifest }, body, false);
  if (!change.ok) return change;
  // With the backup itself, the spare may find a conflict that the first plan could not show.
  if (change.value.error !== undefined) return confirmPlan(context, change.value);
  const started = changes.track(spare, "rehearsal", "started", await change.value.execute());
  return started.ok && started.value.finish ? started.value.finish() : started;
}
