/** Has the founder dry-run its restore, and finds out whether an earlier run's restore has finished. */
import type { PrepareRestoreBody } from "../../../api/restore.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT, parseDocument } from "../../../config/load.ts";
import { listSecretContentFiles } from "../../../config/secrets/secret-files.ts";
import { hasErrorCode } from "../../../lib/core/app-error.ts";
import { err, ok } from "../../../lib/core/result.ts";
import { type ReadSecret, readSecrets } from "../../actions/secrets.ts";
import type { Known } from "../../engine/model.ts";
import { stripNodeNameFromError } from "../../store/pins.ts";
import type { ApplyRequest, CheckedBackup, InspectedMachine, PlannedRestore, RenderedMachine } from "../model.ts";
import { withRestoredReplacements } from "../plan/restore.ts";
import type { ApplySession } from "../session.ts";
import type { Search } from "./backup.ts";
import { findRunningMachines, listSilentControllers } from "./old-machines.ts";
import { withBackedUpSecrets } from "./secrets.ts";
import { toK0sConsentHeader } from "../../cli/k0s-consent.ts";
import { omitDeclinedVolumeConflicts, selectMachinePreferences, toPreferField } from "../../../api/restore-conflict.ts";

export const toPrepareRestoreBody = (
  { text }: RenderedMachine,
  { name, sha256, manifest, document }: CheckedBackup,
): PrepareRestoreBody => ({ document: text, backup: { name, sha256, manifest, document } });

/** A stale file in `secrets/` deletes objects just as a stale document does. */
export async function readSecretContentField(
  { document }: RenderedMachine,
  backup: CheckedBackup,
  readSecret: ReadSecret,
): Promise<Known<Pick<PrepareRestoreBody, "secretContent">>> {
  const backedUp = parseDocument(backup.document, { nowMs: NOW_MS_FOR_APPLIED_DOCUMENT }).document;
  const before = await readSecrets(
    backedUp === undefined ? [] : listSecretContentFiles(backedUp),
    withBackedUpSecrets(async () => ok(undefined), backup.secrets),
  );
  if (!before.ok) return before;
  const after = await readSecrets(listSecretContentFiles(document), withBackedUpSecrets(readSecret, backup.secrets));
  if (!after.ok) return after;
  const hasContent = Object.keys({ ...before.value, ...after.value }).length > 0;
  return ok(hasContent ? { secretContent: { before: before.value, after: after.value } } : {});
}

export async function dryRunRestore(
  session: ApplySession,
  { machines, founder, readSecret }: Search,
  backup: CheckedBackup,
): Promise<Known<PlannedRestore>> {
  const content = await readSecretContentField(founder, backup, readSecret);
  if (!content.ok) return content;
  const body = { ...toPrepareRestoreBody(founder, backup), ...content.value };
  const consent = toK0sConsentHeader(session.request.k0sConsent);
  const prefer = toPreferField(selectMachinePreferences(founder.machine.name, session.request.prefer));
  const response = await founder.client.post("/v1/restore/prepare?dryRun=true", { ...body, ...prefer }, consent);
  if (!response.ok && hasErrorCode(response.error, "unreachable", "interrupted")) return response;
  const preview = response.ok
    ? ok(omitDeclinedVolumeConflicts(response.value.json, session.volumeData.mode))
    : response;
  const running = await findRunningMachines(session, machines, backup);
  if (!running.ok) return running;
  const answering = preview.ok ? preview.value.former.filter(({ isAnswering }) => isAnswering) : [];
  const all = [
    // The operator has already answered for the old controllers if the founder waits for this backup.
    ...(founder.status.restore?.backup === backup.name ? [] : listSilentControllers(session, machines, backup)),
    ...answering.map(({ name, address }) => ({ name, address, isRunning: true })),
    ...running.value.controllers,
  ];
  return ok({
    backup,
    ageMs: session.context.clock.nowMs() - Date.parse(backup.manifest.at),
    preview: preview.ok ? preview : err(stripNodeNameFromError(founder.client.label, preview.error)),
    oldControllers: [...new Map(all.map((one) => [one.name.toLowerCase(), one])).values()],
    runningWorkers: running.value.workers,
  });
}

/** Lets `--restore` replace the lost machines, but only until the restore has finished. */
export async function resolveRestoreRequest(
  { request, plans }: ApplySession,
  machines: readonly InspectedMachine[],
): Promise<Known<ApplyRequest>> {
  if (request.restore === undefined) return ok(request);
  const restored = machines.find(({ status }) => status.bootstrapped && status.restore !== undefined);
  const progress = plans.length === 0 ? await restored?.client.get("/v1/restore") : undefined;
  if (progress?.ok === false) return progress;
  const isFinished = plans[0]?.request.restore?.isFinished ?? progress?.value.json.state === "finished";
  return ok(
    isFinished
      ? { ...request, restore: { ...request.restore, isFinished } }
      : withRestoredReplacements(request, machines),
  );
}
