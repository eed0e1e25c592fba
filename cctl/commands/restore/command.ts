/**
 * Implements `cctl restore`. It decrypts a backup locally, shows what will be lost, prompts, and follows the restore
 * until the workload runs.
 */
import { requireChoices } from "../../../api/messages/restore-conflict.ts";
import {
  omitDeclinedVolumeConflicts,
  type RestorePreferences,
  resolveConflict,
  toPreferField,
  withShownChoices,
} from "../../../api/restore-conflict.ts";
import type { RestoreAnswer, RestoreBody } from "../../../api/restore.ts";
import type { BackupManifest } from "../../../lib/archive/model.ts";
import { type AppError, fail } from "../../../lib/core/app-error.ts";
import { err, ok, type Result } from "../../../lib/core/result.ts";
import { refuseIfStaleControllersReachable } from "../../../api/messages/stale-controllers.ts";
import { printRestoredGrants } from "../../actions/restored-grants.ts";
import type { ParsedArguments } from "../../../lib/core/arguments.ts";
import type { NodeClient } from "../../client/client.ts";
import type { CctlCommand, CctlContext } from "../../cli/context.ts";
import { readValidatedDocument } from "../../cli/document-file.ts";
import { followOperation, listOperations, waitForNewBootstrap } from "../../shell/follow.ts";
import { printIfText } from "../../shell/print-response.ts";
import { sendRecoveryKeyIfNeeded } from "../../actions/recovery-key.ts";
import { readClusterRecords } from "../../store/cluster-record.ts";
import { isManagedMachine } from "../../store/managed-nodes.ts";
import { withLaterControllers } from "./later-controllers.ts";
import { CLUSTER_APPLY_NEXT_STEP, formatRehearsalPlan, formatRejoinInstructions, formatRestorePlan } from "./output.ts";
import { POWERED_OFF_FLAG, readPoweredOffFlag, requirePoweredOff } from "./powered-off.ts";
import { concludeRehearsal, refuseClusterMachine } from "./rehearsal.ts";
import { uploadBackup, verifyAndDecrypt } from "./upload.ts";
import { parseWorkloadTimeout, waitForWorkload, WORKLOAD_TIMEOUT_FLAG } from "./wait.ts";
import { BACKUP_KEY_FLAG } from "../../cli/backup-key.ts";
import { PREFER_FLAG, readPreferFlag } from "../../cli/prefer-flag.ts";
import { checkPreferredSubjects } from "../../cli/prefer-subjects.ts";
import { VOLUME_DATA_FLAG, readVolumeDataFlags, unlockVolumesDuring } from "../../actions/volume-restore.ts";
import { listVolumeRestoreLines } from "../../output/volume-restore.ts";
import {
  type PlanWithVolumeData,
  type VolumeDataSession,
  findRestoreToContinue,
  followVolumeData,
  planVolumeData,
} from "./volume-data.ts";
import { restorePlannedVolume } from "./volume.ts";
import { type Change, type ChangeOutcome, runNodeChange } from "../../shell/change.ts";
import { VERSION_SKEW_FLAG, readK0sConsent, toK0sConsentHeader } from "../../cli/k0s-consent.ts";
import { DATASTORE_SUBJECT, isDiskDatastoreChosen } from "../../../api/datastore-disk.ts";
import { pollUntil } from "../../../lib/wait/poll.ts";
import { explainStopAtConflicts } from "../../cluster/first-boot-conflicts.ts";
import { printWarnings } from "../../shell/print-warnings.ts";
import { keepRecipientsOf } from "../../actions/recipients.ts";

/** The time a slow machine may need from receiving its document to starting the first-boot operation. */
const FIRST_BOOT_START_TIMEOUT_MS = 5 * 60_000;

export const restoreCommand: CctlCommand = {
  words: ["restore"],
  operands: "ADDR FILE",
  summary: "Restore a backup on its own node or on a machine awaiting a document",
  example: "cctl restore node1 node1.tar.age --dry-run",
  flags: [
    { name: "config", value: "FILE", help: "Use this document instead of the backup's (unconfigured machines only)" },
    BACKUP_KEY_FLAG,
    VOLUME_DATA_FLAG,
    PREFER_FLAG,
    POWERED_OFF_FLAG,
    WORKLOAD_TIMEOUT_FLAG,
    { name: "rehearse", help: "Restore an isolated copy on a spare machine, without affecting the original" },
    { name: "kubernetes", help: "Allow a restore onto the next minor version of Kubernetes" },
    VERSION_SKEW_FLAG,
    { name: "dry-run", help: "Show what would be lost and which nodes must be powered off" },
  ],
  run: restore,
};

async function restore(context: CctlContext, args: ParsedArguments): Promise<Result<number, AppError>> {
  const { positionals, flags } = args;
  const [node = "", file = ""] = positionals;
  const timeoutMs = parseWorkloadTimeout(flags);
  if (!timeoutMs.ok) return timeoutMs;
  const volumeData = readVolumeDataFlags(flags);
  if (!volumeData.ok) return volumeData;
  const prefer = readPreferFlag(args);
  if (!prefer.ok) return prefer;
  const backup = await verifyAndDecrypt(context, file, volumeData.value.readKey);
  if (!backup.ok) return backup;
  const config = flags.get("config");
  const document = config === undefined ? undefined : await readValidatedDocument(context, config, "successor");
  if (document?.ok === false) return document;
  const text = document && keepRecipientsOf(backup.value.document, document.value.text);
  if (text?.ok === false) return text;
  const rehearse = flags.has("rehearse");
  return runNodeChange(context, args, async (client) => {
    const isSpare = rehearse ? await refuseClusterMachine(context, client) : undefined;
    if (isSpare?.ok === false) return isSpare;
    const sent = await uploadBackup(client, file, backup.value.plaintext);
    if (!sent.ok) return sent;
    const body: RestoreBody = {
      sha256: sent.value,
      ...(text && { document: text.value }),
      ...(rehearse && { rehearse }),
    };
    const consent = toK0sConsentHeader(readK0sConsent(args));
    const session = {
      context,
      client,
      node,
      consent,
      volumeData: { ...volumeData.value, prefer: prefer.value },
      timeoutMs: timeoutMs.value,
      prefer: prefer.value,
      poweredOff: context.hasYesFlag ? readPoweredOffFlag(args) : undefined,
    };
    const earlier = await findRestoreToContinue(client, body);
    if (earlier === undefined)
      return planRestore(session, { file, manifest: backup.value.manifest }, body, flags.has("dry-run"));
    context.io.err(`${client.label} already has this backup; the command continues that restore\n`);
    const { answer: data, operation } = earlier;
    const finish = () => followRestore(session, data, operation);
    return ok({ text: "", data, question: undefined, execute: async () => ok({ text: "", data, finish }) });
  });
}

export interface RestoreSession extends VolumeDataSession {
  /** The node as the operator named it. */
  readonly node: string;
  readonly timeoutMs: number | undefined;
  readonly prefer: RestorePreferences;
  /** With `--yes`, the controllers that the operator confirms to be off. */
  readonly poweredOff?: readonly string[] | undefined;
  /** The headers that allow another Kubernetes version than the backup's. */
  readonly consent: Readonly<Record<string, string>>;
}

/** A new machine has another fingerprint, so the backup's names are all that leads to the record. */
async function isManagedByFile(context: CctlContext, { backup }: RestoreAnswer): Promise<boolean> {
  const records = await readClusterRecords(context, backup.cluster);
  return records.ok && records.value.some(({ record }) => isManagedMachine(record, backup.hostname));
}

export async function planRestore(
  session: RestoreSession,
  { file, manifest }: { readonly file: string; readonly manifest: BackupManifest },
  body: RestoreBody,
  isDryRun: boolean,
): Promise<Result<Change, AppError>> {
  const { context, client, node } = session;
  const planned = await client.post(
    "/v1/restore?dryRun=true",
    { ...body, ...toPreferField(session.prefer) },
    session.consent,
  );
  const withData = planned.ok
    ? await planVolumeData(session, body, omitDeclinedVolumeConflicts(planned.value.json, session.volumeData.mode))
    : planned;
  if (!withData.ok) return fail(withData.error.code, `cannot restore ${file}`, { cause: withData.error });
  const { volumeData } = withData.value;
  const compared =
    body.rehearse === true
      ? ok(withData.value.plan)
      : await withLaterControllers(context, client, manifest, withData.value.plan);
  if (!compared.ok) return compared;
  const conflicts = [compared.value, volumeData]
    .flatMap((part) => part?.conflicts ?? [])
    .map((conflict) => resolveConflict(conflict, session.prefer));
  const plan = { ...compared.value, ...(conflicts.length > 0 && { conflicts }) };
  const volumeLines = volumeData === undefined ? [] : listVolumeRestoreLines(volumeData, client.name);
  const nextSteps = isDryRun ? formatRejoinInstructions(node, plan, await isManagedByFile(context, plan)) : "";
  const noStaleControllers = refuseIfStaleControllersReachable(plan.former.filter(({ isAnswering }) => isAnswering));
  const subjects = [DATASTORE_SUBJECT, ...(volumeData?.items ?? []).map(({ name }) => name)];
  const preferred = checkPreferredSubjects(session.prefer, conflicts, subjects, { mayBeUsedElsewhere: true });
  if (preferred.ok) printWarnings(context.io, preferred.value);
  // The controllers that only the store knows are confirmed with --prefer.
  const areOff = requirePoweredOff(withData.value.plan.former, session.poweredOff);
  const checks = [noStaleControllers, preferred, requireChoices(conflicts, { isShown: true }), areOff];
  return ok({
    text:
      (plan.rehearsal ? formatRehearsalPlan : formatRestorePlan)(
        client.label,
        plan,
        context.clock.nowMs(),
        volumeLines,
      ) + nextSteps,
    data: { ...plan, ...(volumeData && { volumeData }) },
    error: checks.find((check) => !check.ok)?.error,
    question: `${plan.rehearsal ? "Rehearse restoring" : "Restore"} cluster ${plan.backup.cluster} ${isDiskDatastoreChosen(conflicts) ? "from the datastore on its data disk" : `to its state at ${plan.backup.at}`}`,
    execute: () =>
      startRestore(session, { ...body, ...toPreferField(withShownChoices(session.prefer, conflicts)) }, withData.value),
  });
}

async function startRestore(
  session: RestoreSession,
  body: RestoreBody,
  { plan, volumeData, volumes }: PlanWithVolumeData,
): Promise<Result<ChangeOutcome, AppError>> {
  const { context, client } = session;
  const keySent = await sendRecoveryKeyIfNeeded(context, client, body.document);
  if (!keySent.ok) return keySent;
  const before = await listOperations(client);
  if (!before.ok) return before;
  // The volumes of claims that were deleted since the backup come first, so that their pods find them.
  for (const item of plan.onto === "in-service" ? (volumeData?.items ?? []) : []) {
    if (item.action !== "restore" && item.action !== "empty") continue;
    const restored = await restorePlannedVolume(context, client, session.volumeData, item);
    if (!restored.ok) return err({ ...restored.error, hint: "to restore only the cluster, add --volume-data none" });
  }
  const started = await client.post("/v1/restore", { ...body, ...(volumes && { volumes }) }, session.consent);
  if (!started.ok) return started;
  const answer = started.value.json;
  const knownIds = before.value.map(({ id }) => id);
  async function finish(): Promise<Result<unknown, AppError>> {
    const id =
      answer.operation === undefined
        ? await waitForFirstBootOperation(context, client, knownIds)
        : ok(answer.operation);
    return id.ok ? followRestore(session, answer, id.value) : id;
  }
  return ok({ text: "", data: { ...answer, ...(volumeData && { volumeData }) }, finish });
}

/** `operation` is undefined if it has already succeeded. */
export async function followRestore(
  session: RestoreSession,
  answer: RestoreAnswer,
  operation: string | undefined,
): Promise<Result<unknown, AppError>> {
  const { context, client, node } = session;
  const follow = async () =>
    operation === undefined ? ok(undefined) : followRestoreOperation(context, client, operation);
  if (answer.rehearsal !== undefined) {
    const started = await unlockVolumesDuring(context, session.volumeData, () => client, follow);
    const timeoutMs = session.timeoutMs ?? (answer.workloadTimeoutSeconds ?? 0) * 1000;
    return started.ok ? concludeRehearsal(context, client, answer, timeoutMs) : started;
  }
  const followed = await (answer.onto === "first-boot" && answer.volumeScope
    ? followVolumeData(session, follow)
    : follow());
  if (!followed.ok) return followed;
  const isFileManaged = await isManagedByFile(context, answer);
  printIfText(context, `restored: the cluster is responding\n${formatRejoinInstructions(node, answer, isFileManaged)}`);
  await printRestoredGrants(context, client);
  const running = await waitForWorkload(context, client, answer, session.timeoutMs);
  // Workers that are missing may be just what the file has to bring back.
  if (isFileManaged) printIfText(context, CLUSTER_APPLY_NEXT_STEP);
  return running;
}

async function followRestoreOperation(
  context: CctlContext,
  client: NodeClient,
  id: string,
): Promise<Result<unknown, AppError>> {
  const followed = await followOperation(context, client, id);
  if (followed.ok || followed.error.code !== "operation") return followed;
  // The node publishes its status a moment after the operation has failed.
  const status = await pollUntil(
    context.clock,
    { intervalMs: 200, timeoutMs: 5_000, signal: context.io.signal },
    () => client.get("/v1/node"),
    (response) => !response.ok || response.value.json.setup?.state !== "running",
  );
  return err((status.ok ? explainStopAtConflicts(status.value.json) : undefined) ?? followed.error);
}

/** Waits for the first-boot operation, which a different process on the node starts, and returns its ID. */
async function waitForFirstBootOperation(
  context: CctlContext,
  client: NodeClient,
  knownIds: readonly string[],
): Promise<Result<string, AppError>> {
  const id = await waitForNewBootstrap(context, client, knownIds, FIRST_BOOT_START_TIMEOUT_MS);
  if (id !== undefined) return ok(id);
  return fail("not-begun", `${client.label} received the backup, but its first-boot setup was not seen to start`, {
    hint: `run \`cctl status ${client.name}\` to see what the node is waiting for`,
  });
}
