/** Keeps a document that relies on today's defaults from a machine whose release would accept it, and ignore those. */
import { NOW_MS_FOR_APPLIED_DOCUMENT, parseDocument } from "../../config/load.ts";
import { listFieldsMisreadBy } from "../../config/old-defaults.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { escapeControlChars } from "../output/printable.ts";

export const NEW_IMAGE_HINT = "boot it from a current image";

export const describeOldRelease = (version: string, fields: readonly string[]): string =>
  `this machine runs Corium ${escapeControlChars(version)}, which would refuse or misread ${fields.join(", ")}`;

/** `headers` are those of any response of a machine that is not in service. One that joins has its cluster's settings. */
export function refuseOldFounder(headers: ReadonlyMap<string, string>, text: string): Result<void, AppError> {
  if (parseDocument(text, { nowMs: NOW_MS_FOR_APPLIED_DOCUMENT }).document?.join !== undefined) return ok(undefined);
  const version = headers.get("corium-version");
  if (version === undefined) return fail("protocol", "this machine does not say which release of Corium it runs");
  const fields = listFieldsMisreadBy(version, text, {});
  return fields.length === 0
    ? ok(undefined)
    : fail("too-old", describeOldRelease(version, fields), { hint: NEW_IMAGE_HINT });
}
