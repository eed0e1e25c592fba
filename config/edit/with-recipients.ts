/** Reads and completes `backup.recipients` in a document's text. This module does no I/O. */
import type { AppError } from "../../lib/core/app-error.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT, parseDocument } from "../load.ts";
import { getValueAtPath } from "../path.ts";
import { withDocumentField } from "./with-field.ts";

const FIELD = ["backup", "recipients"];

const readBlock = (text: string): unknown =>
  getValueAtPath(parseDocument(text, { nowMs: NOW_MS_FOR_APPLIED_DOCUMENT }).raw, ["backup"]);

/** Reads the text, because a parsed document has no `backup` while backups are paused. */
export function readWrittenRecipients(text: string | undefined): readonly string[] {
  const list = text === undefined ? undefined : getValueAtPath(readBlock(text), ["recipients"]);
  return Array.isArray(list) ? list.map(String) : [];
}

/** Returns true if the document has a `backup` block, paused or not, that names no recipient. */
export const lacksRecipients = (text: string): boolean =>
  text.includes("backup") && (readBlock(text) ?? undefined) !== undefined && readWrittenRecipients(text).length === 0;

export const withRecipientsIfLacking = (text: string, recipients: readonly string[]): Result<string, AppError> =>
  recipients.length > 0 && lacksRecipients(text) ? withDocumentField(text, FIELD, recipients) : ok(text);
