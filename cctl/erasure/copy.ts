/** Makes the safety copies of an erasure plan. The caller erases nothing unless all of them exist. */
import { formatSnapshotId } from "../../api/messages/volume-restore.ts";
import type { ErasedVolume } from "../../api/volume-backup.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { ParsedArguments } from "../../lib/core/arguments.ts";
import { type Result, collectResults, ok } from "../../lib/core/result.ts";
import { copyVolumesOnNode } from "../actions/volume-backup.ts";
import type { CctlContext } from "../cli/context.ts";
import { NO_BACKUP_FLAG } from "../cli/no-backup-flag.ts";
import type { NodeClient } from "../client/client.ts";
import { printProgress } from "../engine/progress.ts";
import { mapConcurrently } from "../nodes/many-nodes.ts";
import { type ErasurePlan, NO_BACKUP_HINT, planErasure } from "./plan.ts";

/** Plans the erasure of volumes that are all on one node. */
export async function planErasureOnNode(
  client: NodeClient,
  volumes: readonly ErasedVolume[],
  { flags }: Pick<ParsedArguments, "flags">,
): Promise<Result<ErasurePlan, AppError>> {
  const skipsBackup = flags.has(NO_BACKUP_FLAG.name);
  if (skipsBackup || volumes.length === 0) return ok(planErasure(volumes, skipsBackup));
  const status = await client.get("/v1/volume-backup");
  if (!status.ok) {
    const hint = `fix the cause and try again; ${NO_BACKUP_HINT}`;
    return fail(status.error.code, "failed to check whether the volumes can be copied", { cause: status.error, hint });
  }
  const holder = { label: client.name, client, backup: status.value.json };
  return ok(
    planErasure(
      volumes.map((volume) => ({ ...volume, holder })),
      false,
    ),
  );
}

/** `held` are the snapshots that the command is about to restore. */
export async function makeSafetyCopies(
  context: CctlContext,
  { copies }: Pick<ErasurePlan, "copies">,
  held: readonly string[] = [],
): Promise<Result<void, AppError>> {
  const groups = [...Map.groupBy(copies, ({ holder }) => holder)];
  const results = await mapConcurrently(groups, async ([holder, volumes]) => {
    const report = (message: string): void => printProgress(context, `${holder.label}: ${message}`);
    const copied = await copyVolumesOnNode(context, holder, volumes, { held, isSafety: true }, report);
    for (const { name, snapshot: id } of copied.ok ? copied.value : [])
      report(id === undefined ? `${name} has no files` : `${name} has the safety copy ${formatSnapshotId({ id })}`);
    return copied;
  });
  const all = collectResults(results);
  if (all.ok) return ok(undefined);
  return fail(all.error.code, "the volumes were not copied, so nothing was erased", {
    cause: all.error,
    hint: `fix the cause and run the same command again; ${NO_BACKUP_HINT}`,
  });
}
