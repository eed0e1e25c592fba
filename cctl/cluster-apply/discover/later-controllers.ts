/** Finds the controllers that a cluster's later backups know, for a restore from an older one. */
import { decryptAgeStream } from "../../../lib/archive/age.ts";
import { readBackupManifest } from "../../../lib/archive/archive.ts";
import { hasErrorCode } from "../../../lib/core/app-error.ts";
import { ok } from "../../../lib/core/result.ts";
import type { NodeClient } from "../../client/client.ts";
import type { Known } from "../../engine/model.ts";
import type { CheckedBackup } from "../model.ts";
import { listLaterBackups } from "../plan/choose-backup.ts";
import type { ApplySession } from "../session.ts";
import type { ReadableBackup } from "./stored-backups.ts";

/**
 * Reads the manifest of each controller's last backup. If that fails, only its name counts, because a damaged backup is
 * a reason to restore an older one.
 */
export async function findLaterControllers(
  { context, volumeData }: ApplySession,
  founder: NodeClient,
  listed: readonly ReadableBackup[],
  takenName: string,
): Promise<Known<CheckedBackup["laterControllers"]>> {
  const key = await volumeData.readKey(context);
  if (!key.ok) return key;
  const controllers: CheckedBackup["laterControllers"][number][] = [];
  // A replaced controller shares its successor's name and may have made the last backup, so each generation is read.
  const later = listLaterBackups(listed, takenName);
  const lastBackups = new Map(later.map((each) => [`${each.hostname} ${each.generation}`, each]));
  for (const { hostname: name, file } of lastBackups.values()) {
    const manifest = await readBackupManifest(decryptAgeStream(file.stored.read(founder), key.value));
    if (!manifest.ok && hasErrorCode(manifest.error, "unreachable", "interrupted")) return manifest;
    controllers.push({ name }, ...(manifest.ok ? manifest.value.controllers : []));
  }
  return ok(controllers);
}
