/** Gathers the plan of a rehearsal. It changes nothing, and contacts no machine of the original. */
import { describeBackupGaps } from "../../../api/messages/backup-warnings.ts";
import { requireChoices } from "../../../api/messages/restore-conflict.ts";
import {
  omitDeclinedVolumeConflicts,
  type RestoreConflict,
  type RestorePreferences,
  resolveConflict,
  selectMachinePreferences,
  toPreferField,
} from "../../../api/restore-conflict.ts";
import { selectRehearsalScope } from "../../../api/restore-scope.ts";
import type { RehearsalPlanAnswer } from "../../../api/restore.ts";
import type { VolumeRestorePlan } from "../../../api/volume-restore.ts";
import { hasErrorCode } from "../../../lib/core/app-error.ts";
import type { Finding } from "../../../lib/core/finding.ts";
import { ok } from "../../../lib/core/result.ts";
import type { BundleFile } from "../../actions/push-images.ts";
import type { SecretsByName } from "../../actions/secrets.ts";
import { sendWithPasswords } from "../../actions/volume-restore.ts";
import { toK0sConsentHeader } from "../../cli/k0s-consent.ts";
import type { Known } from "../../engine/model.ts";
import { findNewestGoodBackup } from "../discover/backup.ts";
import { readSecretContentField, toPrepareRestoreBody } from "../discover/restore.ts";
import type { ReadSecret } from "../../actions/secrets.ts";
import { openSecretReader, withBackedUpSecrets } from "../discover/secrets.ts";
import { selectDestinationSecrets } from "../discover/stored-backups.ts";
import { type CheckedBackup, type InspectedMachine, type RenderedMachine, problemFromError } from "../model.ts";
import { lintBackupName } from "../plan/restore.ts";
import { warnOfUnlistedVolumes } from "../restore-output.ts";
import type { ApplySession } from "../session.ts";
import { type SpareInstallation, isOriginalEncrypted, planInstallation } from "./install.ts";
import { checkBundles, checkSecrets, renderFounder, standInFor } from "./safe.ts";
import { findFounder } from "./spare.ts";
import { readBackedUpSettings } from "../../../config/old-defaults.ts";
import { keepRecipientsOf } from "../../actions/recipients.ts";

/** A part is absent if a problem has kept it from being planned. */
export interface PlannedRehearsal {
  readonly spare: InspectedMachine;
  /** The document that the real restore would use. The spare derives its own from it. */
  readonly text: string;
  readonly secrets: SecretsByName;
  readonly bundles: readonly BundleFile[];
  readonly installation: SpareInstallation | undefined;
  readonly backup: CheckedBackup | undefined;
  readonly preview: RehearsalPlanAnswer | undefined;
  readonly volumes: VolumeRestorePlan | undefined;
  readonly conflicts: readonly RestoreConflict[];
  readonly warnings: readonly string[];
  readonly problems: readonly Finding[];
}

const UNENCRYPTED_WARNING = "the original is encrypted, but the spare will hold its keys and data on a plain disk";
const NO_BACKUP_WARNING = "the backup was not read, so a secret that is reported as missing may be in it";
const KEPT_SECRETS_WARNING =
  "the spare keeps the secrets of its first attempt; if you have corrected one, run `cctl reset` on it first";

/** The spare stands in for every machine, so it gets the choices for all of them. */
export const selectSparePreferences = ({ cluster, request }: ApplySession): RestorePreferences =>
  Object.assign({}, ...cluster.machines.map(({ name }) => selectMachinePreferences(name, request.prefer)));

export async function discoverRehearsal(
  session: ApplySession,
  spare: InspectedMachine,
): Promise<Known<PlannedRehearsal>> {
  const { cluster } = session;
  const { client, status } = spare;
  const failed: Finding[] = [];
  /** Turns a failure into one of the plan's problems. */
  const keep = <T>(result: Known<T> | undefined): T | undefined => {
    if (result?.ok === false) failed.push(problemFromError(result.error));
    return result?.ok === true ? result.value : undefined;
  };
  const machine = findFounder(cluster);
  if (!machine.ok) return machine;
  const isLive = status.setup?.isLive === true;
  const installation = keep(isLive ? await planInstallation(session, spare) : undefined);
  const stored = keep(isLive ? undefined : await client.get("/v1/images"));
  const architecture = stored?.json.architecture ?? installation?.answer.firstBoot?.architecture;
  const bundles = await checkBundles(session, machine.value, architecture);
  const draft = renderFounder(session, machine.value, bundles.images);
  if (!draft.ok) return draft;
  const searcher = standInFor(spare, machine.value, draft.value);
  const machines = cluster.machines.map((each) => standInFor(spare, each));
  const reader = await openSecretReader(session, machines, { founder: machine.value.name });
  if (!reader.ok) return reader;
  const found = await findNewestGoodBackup(session, { founder: searcher, machines, readSecret: reader.value.read });
  const rendered = found.ok
    ? renderFounder(session, machine.value, bundles.images, readBackedUpSettings(found.value))
    : draft;
  const text = rendered.ok && found.ok ? keepRecipientsOf(found.value.document, rendered.value) : rendered;
  if (!text.ok) return text;
  const founder = { ...searcher, text: text.value };
  const supplied = await checkSecrets(
    session,
    machine.value,
    withBackedUpSecrets(reader.value.read, found.ok ? found.value.secrets : {}),
  );
  const { secrets } = supplied;
  // The destination's secret is listed with the others.
  const backup = keep(!found.ok && hasErrorCode(found.error, "secret-missing") ? undefined : found);
  const preview = keep(backup && (await previewRehearsal(session, founder, backup, reader.value.read)));
  const volumes = keep(backup && (await planVolumes(session, founder, backup, secrets)));
  const conflicts = [preview, volumes]
    .flatMap((part) => part?.conflicts ?? [])
    .map((conflict) => resolveConflict(conflict, selectSparePreferences(session)));
  keep(requireChoices(conflicts, { isShown: true }));
  const isPlain = isOriginalEncrypted(session) && !(installation?.isEncrypted ?? status.encryption !== undefined);
  return ok({
    spare,
    text: text.value,
    secrets,
    bundles: bundles.files,
    installation,
    backup,
    preview,
    volumes,
    conflicts,
    warnings: [
      ...(backup === undefined ? [] : listBackupWarnings(session, backup)),
      ...(preview?.warnings ?? []),
      ...bundles.warnings,
      ...(isPlain ? [UNENCRYPTED_WARNING] : []),
      ...(status.rehearsal === undefined ? [] : [KEPT_SECRETS_WARNING]),
      ...(backup === undefined && supplied.problems.length > 0 ? [NO_BACKUP_WARNING] : []),
    ],
    problems: [
      ...supplied.problems,
      ...bundles.problems,
      ...(backup === undefined ? [] : lintBackupName(backup, cluster)),
      ...failed,
    ],
  });
}

const listBackupWarnings = ({ cluster }: ApplySession, backup: CheckedBackup): readonly string[] => [
  ...backup.warnings,
  ...describeBackupGaps(backup.manifest),
  // The spare gets the volumes of all Nodes, whatever the file lists.
  ...warnOfUnlistedVolumes(cluster, backup).map((line) => `in a real restore, ${line}`),
];

async function previewRehearsal(
  { request, volumeData }: ApplySession,
  founder: RenderedMachine,
  backup: CheckedBackup,
  readSecret: ReadSecret,
): Promise<Known<RehearsalPlanAnswer>> {
  const content = await readSecretContentField(founder, backup, readSecret);
  if (!content.ok) return content;
  const body = { ...toPrepareRestoreBody(founder, backup), ...content.value };
  const response = await founder.client.post(
    "/v1/restore/rehearsal-plan",
    body,
    toK0sConsentHeader(request.k0sConsent),
  );
  return response.ok ? ok(omitDeclinedVolumeConflicts(response.value.json, volumeData.mode)) : response;
}

async function planVolumes(
  session: ApplySession,
  { client, document, text }: RenderedMachine,
  { manifest }: CheckedBackup,
  secrets: SecretsByName,
): Promise<Known<VolumeRestorePlan | undefined>> {
  if (document.backup?.volumes === undefined) return ok(undefined);
  const { context, volumeData } = session;
  const body = {
    scope: selectRehearsalScope(manifest),
    mode: volumeData.mode,
    document: text,
    secrets: selectDestinationSecrets(document, secrets),
    ...toPreferField(selectSparePreferences(session)),
  };
  const planned = await sendWithPasswords(context, volumeData, (passwords) =>
    client.post("/v1/volume-restore/plan", { ...body, passwords }),
  );
  return planned.ok ? ok(planned.value.json) : planned;
}
