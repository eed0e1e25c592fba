/** Whether a release can take a backup. Messages go on from the file's name. */
import { compareBuild, valid } from "semver";
import { z } from "zod";
import { type AppError, fail } from "../core/app-error.ts";
import { ok, type Result } from "../core/result.ts";
import { BACKUP_FORMAT, type Manifest } from "./model.ts";

/** The release that is to take it, as far as that is known. */
export type Reader = Pick<Manifest, "release"> & Partial<Pick<Manifest, "k0sVersion" | "stateSchema">>;

/** Every format begins with these. */
const everyFormat = z.object({ format: z.int(), release: z.string() });

const newer = (release: string, why: string) =>
  fail("backup-newer", `was made by a newer release, ${release}: ${why}`, { hint: `use ${release} or later for it` });

/** Asked before the rest of a manifest is read, which may look quite different. */
export function judgeFormat(manifest: unknown): Result<void, AppError> {
  const said = everyFormat.safeParse(manifest).data;
  if (said === undefined || said.format <= BACKUP_FORMAT) return ok(undefined);
  return newer(said.release, `it has format ${said.format}, and this release reads ${BACKUP_FORMAT}`);
}

const isNewer = (one: string, other: string | undefined): boolean =>
  other !== undefined && valid(one) !== null && valid(other) !== null && compareBuild(one, other) > 0;

/** k0s compares no versions when it restores, and an older one may not understand what a newer one stored. */
export function judgeRelease(manifest: Manifest, reader: Reader): Result<void, AppError> {
  const { release, k0sVersion, stateSchema } = manifest;
  if (isNewer(release, reader.release)) return newer(release, `this is ${reader.release}`);
  if (isNewer(k0sVersion, reader.k0sVersion)) {
    return newer(release, `it had k0s ${k0sVersion}, and this one has ${reader.k0sVersion}`);
  }
  if (stateSchema > (reader.stateSchema ?? stateSchema)) {
    return newer(release, `its database has schema ${stateSchema}, and this one knows ${reader.stateSchema}`);
  }
  return ok(undefined);
}
