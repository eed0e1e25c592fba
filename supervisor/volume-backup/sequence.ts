/**
 * Numbers the runs of all machines that share a destination. A machine cannot open its predecessor's repository, so each
 * repository has a plain file beside it with its last number and its cluster.
 */
import { z } from "zod";
import type { AppError } from "../../lib/core/app-error.ts";
import { parseJson } from "../../lib/core/json.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import type { VolumeDestination } from "./destination.ts";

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
export async function readRepositoryInfos(
  destination: VolumeDestination,
): Promise<Result<ReadonlyMap<string, RepositoryInfo>, AppError>> {
  const files = await destination.list(INFO_FILE_PREFIX);
  if (!files.ok) return files;
  const infos = new Map<string, RepositoryInfo>();
  for (const file of files.value) {
    const name = /^info-([A-Za-z0-9.-]+)\.json$/.exec(file)?.[1];
    if (name === undefined) continue;
    const content = await destination.read(file);
    if (!content.ok && content.error.code !== "too-large") return content;
    const info = content.ok ? infoSchema.safeParse(parseJson(Buffer.from(content.value).toString())).data : undefined;
    if (info !== undefined) infos.set(name, info);
  }
  return ok(infos);
}

/** Publishes and returns a number that is above those of all earlier runs, and above every number in `known`. */
export async function takeRunNumber(
  destination: VolumeDestination,
  repository: string,
  { clusterId, known }: { readonly clusterId: string | undefined; readonly known: readonly number[] },
): Promise<Result<number, AppError>> {
  const infos = await readRepositoryInfos(destination);
  if (!infos.ok) return infos;
  const numbers = [...known, ...infos.value.values().map(({ sequence }) => sequence)];
  const sequence = Math.floor(numbers.reduce((a, b) => Math.max(a, b), 0)) + 1;
  const info = { sequence, clusterId: clusterId ?? infos.value.get(repository)?.clusterId };
  const written = await destination.write(infoFileName(repository), Buffer.from(JSON.stringify(info)));
  return written.ok ? ok(sequence) : written;
}
