/** The parts of `cctl restore` that apply if the document has `backup.volumes`. */
import { VOLUMES_NOT_REQUESTED_WARNING } from "../../../api/messages/volume-restore.ts";
import { toPreferField } from "../../../api/restore-conflict.ts";
import type { FirstBootRestore, RestoreAnswer, RestoreBody } from "../../../api/restore.ts";
import type { VolumeKeysBody, VolumeRestorePlan } from "../../../api/volume-restore.ts";
import type { AppError } from "../../../lib/core/app-error.ts";
import { type Result, ok } from "../../../lib/core/result.ts";
import type { CctlContext } from "../../cli/context.ts";
import type { NodeClient } from "../../client/client.ts";
import {
  type VolumeDataOptions,
  sendWithPasswords,
  toConfirmedFields,
  unlockVolumesDuring,
} from "../../actions/volume-restore.ts";
import { listVolumeRestoreLines } from "../../output/volume-restore.ts";
import { escapeControlChars } from "../../output/printable.ts";

export interface VolumeDataSession {
  readonly context: CctlContext;
  readonly client: NodeClient;
  readonly volumeData: VolumeDataOptions;
}

export interface PlanWithVolumeData {
  readonly plan: RestoreAnswer;
  readonly volumeData?: VolumeRestorePlan;
  readonly volumes?: VolumeKeysBody;
}

/** Finds a restore of the same backup that an interrupted cctl has started. One that failed is started again instead. */
export async function findRestoreToContinue(
  client: NodeClient,
  { sha256, document, rehearse = false }: RestoreBody,
): Promise<FirstBootRestore | undefined> {
  const progress = await client.get("/v1/restore");
  if (!progress.ok || progress.value.json?.firstBoot?.sha256 !== sha256) return undefined;
  const { state, firstBoot } = progress.value.json;
  if (rehearse !== (firstBoot.answer.rehearsal !== undefined)) return undefined;
  // With a document or as a rehearsal, the command cannot mean a second restore, because a node in service refuses one.
  const isSameCommand = state === "waiting" || (state !== "none" && (document !== undefined || rehearse));
  return firstBoot.operation !== undefined || isSameCommand ? firstBoot : undefined;
}

export async function planVolumeData(
  { context, client, volumeData }: VolumeDataSession,
  { sha256: backup, document }: RestoreBody,
  plan: RestoreAnswer,
): Promise<Result<PlanWithVolumeData, AppError>> {
  const [scope, choices] = [plan.volumeScope, { mode: volumeData.mode, ...toPreferField(volumeData.prefer) }];
  if (scope === undefined) return ok({ plan });
  const planned = await sendWithPasswords(context, volumeData, (passwords) =>
    client.post("/v1/volume-restore/plan", { scope, ...choices, passwords, backup, ...(document && { document }) }),
  );
  if (!planned.ok) return planned;
  return ok({
    plan: { ...plan, warnings: plan.warnings.filter((warning) => warning !== VOLUMES_NOT_REQUESTED_WARNING) },
    volumeData: planned.value.json,
    volumes: {
      ...choices,
      ...toConfirmedFields(planned.value.json, volumeData.prefer),
      passwords: planned.value.passwords,
    },
  });
}

/** Follows a first boot, and prints what it has restored, which may differ from the plan. */
export async function followVolumeData(
  { context, client, volumeData }: VolumeDataSession,
  follow: () => Promise<Result<unknown, AppError>>,
): Promise<Result<unknown, AppError>> {
  const followed = await unlockVolumesDuring(context, volumeData, () => client, follow);
  const status = followed.ok ? await client.get("/v1/volume-restore") : followed;
  if (!status.ok) return status;
  const print = context.output === "text" ? context.io.out : context.io.err;
  for (const line of listVolumeRestoreLines(status.value.json, client.name, "done"))
    print(`${escapeControlChars(line)}\n`);
  return status;
}
