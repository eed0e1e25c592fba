/** Reads the files that the API can replace while bootstrap waits: the document and its secrets. */
import type { Host } from "../../lib/core/ports.ts";

export const MAX_INPUT_BYTES = 2_097_152;

/** Returns undefined for a file that is missing or unreadable. */
export async function readInputFile(host: Host, path: string): Promise<string | undefined> {
  const text = await host.files.readText(path, { maxBytes: MAX_INPUT_BYTES });
  return text.ok ? text.value : undefined;
}

/** Returns a function that tells whether the file has changed since that function's last call, or since now. */
export async function watchInputFile(host: Host, path: string): Promise<() => Promise<boolean>> {
  let text = await readInputFile(host, path);
  return async () => {
    const previous = text;
    text = await readInputFile(host, path);
    return text !== previous;
  };
}
