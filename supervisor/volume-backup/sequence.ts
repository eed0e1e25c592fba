/**
 * Numbers the runs of all machines that share a destination. A machine cannot open its predecessor's repository, so each
 * repository has a plain file beside it with its last number and its cluster.
 */
import { z } from "zod";
import type { AppError } from "../../lib/core/app-error.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import type { VolumeDestination } from "./destination.ts";
import { readRecordFiles, writeRecordFile } from "./record-files.ts";

const INFO_FILE_PREFIX = "info-";
const infoSchema = z.object({
  sequence: z.int().positive().max(1e12),
  clusterId: z
    .string()
    .regex(/^[\w:+/=-]{1,128}$/)
    .optional(),
});

export type RepositoryInfo = z.output<typeof infoSchema>;

const infoFileName = (repository: string): string => `${INFO_FILE_PREFIX}${repository}.json`;

/** Reads the files by repository name. A repository has none until a release that numbers its runs has written to it. */
export const readRepositoryInfos = (
  destination: VolumeDestination,
): Promise<Result<ReadonlyMap<string, RepositoryInfo>, AppError>> =>
  readRecordFiles(destination, INFO_FILE_PREFIX, infoSchema);

export const findLastRunNumber = (infos: ReadonlyMap<string, RepositoryInfo>): number =>
  infos.values().reduce((last, { sequence }) => Math.max(last, sequence), 0);

/** Publishes and returns a number that is above those of all earlier runs, and above every number in `known`. */
export async function takeRunNumber(
  destination: VolumeDestination,
  repository: string,
  { clusterId, known }: { readonly clusterId: string | undefined; readonly known: readonly number[] },
): Promise<Result<number, AppError>> {
  const infos = await readRepositoryInfos(destination);
  if (!infos.ok) return infos;
  const sequence = Math.floor(known.reduce((a, b) => Math.max(a, b), findLastRunNumber(infos.value))) + 1;
  const info = { sequence, clusterId: clusterId ?? infos.value.get(repository)?.clusterId };
  const written = await writeRecordFile(destination, infoFileName(repository), info);
  return written.ok ? ok(sequence) : written;
}
