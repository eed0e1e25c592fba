/** Writes an applied document to the node's config file, /etc/corium/config.yaml. */
import { type AppError, appError, fail } from "../lib/core/app-error.ts";
import type { NodePaths } from "../lib/core/paths.ts";
import type { Host } from "../lib/core/ports.ts";
import { err, ok, type Result } from "../lib/core/result.ts";
import { findHandEdits, backUpHandEditedFiles } from "./keep-hand-edits.ts";
import type { UndoRecord } from "./undo/model.ts";

interface ConfigFileDependencies {
  readonly host: Host;
  readonly paths: Pick<NodePaths, "stateDir" | "config">;
}

/**
 * Writes the document to /etc/corium/config.yaml, first saving a copy of any manual edit made there since the apply
 * began.
 */
export async function replaceConfigFile(
  { host, paths }: ConfigFileDependencies,
  { sourceSha256 }: Pick<UndoRecord, "sourceSha256">,
  text: string,
): Promise<Result<void, AppError>> {
  if (sourceSha256 !== undefined) {
    const replaced = [{ path: paths.config, recorded: sourceSha256, content: text }];
    const kept = await backUpHandEditedFiles(host, paths.stateDir, await findHandEdits(host, paths.stateDir, replaced));
    if (!kept.ok) return kept;
  }
  return writeConfigFile(host, paths.config, text);
}

/**
 * Writes the document verbatim, including comments, to the node's config file. The mode is 0600 because the document
 * may hold secrets.
 */
export const writeConfigFile = (host: Host, path: string, text: string): Promise<Result<void, AppError>> =>
  host.files.write(path, text, { mode: 0o600 });

/**
 * Checks up front that the config file's path is not a directory. The file is written last, when it is too late to
 * refuse the apply.
 */
export async function checkConfigFileNotDirectory(host: Host, path: string): Promise<Result<void, AppError>> {
  const found = await host.files.stat(path, { noFollow: true });
  if (!found.ok) return found;
  if (found.value?.kind !== "directory") return ok(undefined);
  return fail("source", `cannot write the document to ${path}: the path is a directory`, {
    hint: "move the directory away",
  });
}

/**
 * Writes /etc/corium/config.yaml for an interrupted apply whose document is already the baseline. Used by
 * `recoverOpenUndoRecords`.
 */
export async function finishRecordedApply(
  { host, paths }: ConfigFileDependencies,
  document: { readonly text: string; readonly sha256: string },
  record: UndoRecord,
): Promise<Result<void, AppError>> {
  if (document.sha256 !== record.documentSha256)
    return err(appError("undo", "the recorded document does not match the document of the interrupted apply"));
  return replaceConfigFile({ host, paths }, record, document.text);
}
