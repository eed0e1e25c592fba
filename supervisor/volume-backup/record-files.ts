/** Reads and writes the plain JSON files beside the repositories, which every machine can read without a password. */
import type { z } from "zod";
import type { AppError } from "../../lib/core/app-error.ts";
import { parseJson } from "../../lib/core/json.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import type { VolumeDestination } from "./destination.ts";

/** Reads each `PREFIXNAME.json` by its NAME, and leaves out those that are invalid. */
export async function readRecordFiles<T>(
  destination: VolumeDestination,
  prefix: string,
  schema: z.ZodType<T>,
): Promise<Result<ReadonlyMap<string, T>, AppError>> {
  const files = await destination.list(prefix);
  if (!files.ok) return files;
  const records = new Map<string, T>();
  for (const file of files.value) {
    const name = /^([A-Za-z0-9.-]+)\.json$/.exec(file.slice(prefix.length))?.[1];
    if (name === undefined) continue;
    const content = await destination.read(file);
    if (!content.ok && content.error.code !== "too-large") return content;
    const record = content.ok ? schema.safeParse(parseJson(Buffer.from(content.value).toString())).data : undefined;
    if (record !== undefined) records.set(name, record);
  }
  return ok(records);
}

export const writeRecordFile = (
  destination: VolumeDestination,
  file: string,
  record: object,
): Promise<Result<void, AppError>> => destination.write(file, Buffer.from(JSON.stringify(record)));
