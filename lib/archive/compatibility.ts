/**
 * Checks whether a Corium release can restore a backup. The caller must put the file name in front of error messages.
 */
import { compareBuild, valid } from "semver";
import { z } from "zod";
import { type AppError, fail } from "../core/app-error.ts";
import { ok, type Result } from "../core/result.ts";
import { BACKUP_FORMAT_VERSION, type BackupManifest } from "./model.ts";

/** The versions of the Corium release that will restore a backup, as far as they are known. */
export type RestoreTargetRelease = Pick<BackupManifest, "release"> &
  Partial<Pick<BackupManifest, "k0sVersion" | "stateSchema">>;

/** Manifests of every backup format version contain these fields. */
const versionFieldsSchema = z.object({ format: z.int(), release: z.string() });

const newerReleaseFailure = (release: string, reason: string) =>
  fail("backup-newer", `was created by a newer Corium release (${release}): ${reason}`, {
    hint: `use release ${release} or later to restore this backup`,
  });

/**
 * Refuses a newer backup format. Call this before parsing the rest of the manifest, whose layout may differ in a newer
 * format.
 */
export function checkBackupFormatVersion(manifest: unknown): Result<void, AppError> {
  const versions = versionFieldsSchema.safeParse(manifest).data;
  if (versions === undefined || versions.format <= BACKUP_FORMAT_VERSION) return ok(undefined);
  return newerReleaseFailure(
    versions.release,
    `the backup has format version ${versions.format}, but this release supports only up to ${BACKUP_FORMAT_VERSION}`,
  );
}

const isNewer = (one: string, other: string | undefined): boolean =>
  other !== undefined && valid(one) !== null && valid(other) !== null && compareBuild(one, other) > 0;

/**
 * Refuses a backup from a newer Corium, k0s or database schema. k0s does not compare versions on restore, and an older
 * k0s may not understand data that a newer one stored.
 */
export function checkBackupReleaseCompatibility(
  manifest: Pick<BackupManifest, "release" | "k0sVersion" | "stateSchema">,
  restoringRelease: RestoreTargetRelease,
): Result<void, AppError> {
  const { release, k0sVersion, stateSchema } = manifest;
  if (isNewer(release, restoringRelease.release))
    return newerReleaseFailure(release, `this release is ${restoringRelease.release}`);
  if (isNewer(k0sVersion, restoringRelease.k0sVersion)) {
    return newerReleaseFailure(
      release,
      `the backup is from k0s ${k0sVersion}, but this release has k0s ${restoringRelease.k0sVersion}`,
    );
  }
  if (stateSchema > (restoringRelease.stateSchema ?? stateSchema)) {
    return newerReleaseFailure(
      release,
      `the backup has database schema ${stateSchema}, but this release supports only up to ${restoringRelease.stateSchema}`,
    );
  }
  return ok(undefined);
}
