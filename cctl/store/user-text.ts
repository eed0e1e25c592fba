import type { AppError } from "../../lib/core/app-error.ts";
import type { CommandIo } from "../../lib/core/command.ts";
import type { Files } from "../../lib/core/ports.ts";
import { err, type Result } from "../../lib/core/result.ts";
import { decodeUserText } from "../../lib/core/text.ts";

/** Far above any valid input. It stops a wrong path, such as that of an ISO or a device, from filling the memory. */
export const MAX_USER_TEXT_BYTES = 32 * 1024 * 1024;

/** Reads a text file that the user may have saved with an editor or a shell redirection, in UTF-8 or UTF-16. */
export async function readUserText(
  files: Files,
  path: string,
  options?: { readonly maxBytes?: number },
): Promise<Result<string, AppError>> {
  const bytes = await files.read(path, { maxBytes: MAX_USER_TEXT_BYTES, ...options });
  return bytes.ok ? decodeNamedFile(bytes.value, path) : bytes;
}

export const readStdinText = async (io: Pick<CommandIo, "readStdin">): Promise<Result<string, AppError>> =>
  decodeNamedFile(await io.readStdin(), "standard input");

function decodeNamedFile(bytes: Uint8Array, name: string): Result<string, AppError> {
  const text = decodeUserText(bytes);
  return text.ok ? text : err({ ...text.error, message: `${name}: ${text.error.message}` });
}
