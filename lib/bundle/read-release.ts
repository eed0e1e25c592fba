/** Reads the release metadata of the running image. */
import { parseJson } from "../core/json.ts";
import type { Host } from "../core/ports.ts";
import { type ImageRelease, RELEASE_METADATA_FILE, imageReleaseSchema } from "./model.ts";

/** Returns undefined if the file is missing or invalid. */
export async function readImageRelease(files: Host["files"]): Promise<ImageRelease | undefined> {
  const text = await files.readText(RELEASE_METADATA_FILE);
  return text.ok ? imageReleaseSchema.safeParse(parseJson(text.value)).data : undefined;
}
