/** Turns the bytes that users bring into text. Windows PowerShell writes UTF-16, and Notepad may add a byte order mark. */
import { isUtf8 } from "node:buffer";
import { legacyHookDecode } from "@exodus/bytes/encoding-lite.js";
import type { AppError } from "./app-error.ts";
import { err, ok, type Result } from "./result.ts";

export const NOT_UTF8 = { message: "the file is not UTF-8 text", hint: "save the file as UTF-8" } as const;

/**
 * Decodes UTF-8, or UTF-16 with a byte order mark, and drops the mark. Invalid bytes become U+FFFD, so this is for
 * recognizing content that may be binary.
 */
export const decodeLossily = (bytes: Uint8Array): string => legacyHookDecode(bytes);

/** Decodes a user's file. Any other encoding fails, with the position of the first character that shows it. */
export function decodeUserText(
  bytes: Uint8Array,
): Result<string, AppError & { readonly line: number; readonly column: number }> {
  const text = decodeLossily(bytes);
  // UTF-32 and unmarked UTF-16 show as NUL characters. In valid UTF-8, a U+FFFD was written on purpose.
  const at = text.search(isUtf8(bytes) ? /\0/ : /[\0\ufffd]/); // oxlint-disable-line no-control-regex
  if (at < 0) return ok(text);
  const lines = text.slice(0, at).split(/\r\n?|\n/);
  return err({ code: "not-utf8", ...NOT_UTF8, line: lines.length, column: (lines.at(-1)?.length ?? 0) + 1 });
}
