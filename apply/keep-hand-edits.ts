/** Finds manual edits that an operation would overwrite, so that they can be reported in advance and saved. */
import type { AppError } from "../lib/core/app-error.ts";
import type { Host } from "../lib/core/ports.ts";
import { ok, type Result } from "../lib/core/result.ts";
import { sha256Of } from "../lib/core/sha256.ts";

export interface OverwrittenHandEdit {
  readonly path: string;
  /** The path where the edited file is saved before it is overwritten. */
  readonly copy: string;
}

/** Copies are named by their content, so the same edit is saved only once however often it is overwritten. */
const MAX_SAVED_COPIES = 20;

const handEditsDirectory = (stateDir: string): string => `${stateDir}/by-hand`;

function savedCopyPath(stateDir: string, path: string, digest: string): string {
  return `${handEditsDirectory(stateDir)}/${path.slice(1).replaceAll("/", "-")}.${digest.slice(0, 12)}`;
}

export interface FileReplacement {
  readonly path: string;
  /** The file's recorded digest, or undefined if none was recorded. */
  readonly recorded: string | undefined;
  /** The new content, or undefined if the file is being removed. */
  readonly content: string | undefined;
}

/** Returns the files that exist and match neither their recorded digest nor their new content. Changes nothing. */
export async function findHandEdits(
  host: Host,
  stateDir: string,
  replaced: readonly FileReplacement[],
): Promise<readonly OverwrittenHandEdit[]> {
  const edits: OverwrittenHandEdit[] = [];
  for (const { path, recorded, content } of replaced) {
    const found = await host.files.read(path);
    if (!found.ok) continue;
    const digest = sha256Of(found.value);
    if (digest === recorded || (content !== undefined && digest === sha256Of(content))) continue;
    edits.push({ path, copy: savedCopyPath(stateDir, path, digest) });
  }
  return edits;
}

/**
 * Durably saves a copy of each edited file before it is overwritten. Only root can read the copies, because they may
 * hold secrets.
 */
export async function backUpHandEditedFiles(
  host: Host,
  stateDir: string,
  edits: readonly Pick<OverwrittenHandEdit, "path">[],
): Promise<Result<void, AppError>> {
  const copies = new Set<string>();
  for (const { path } of edits) {
    const found = await host.files.read(path);
    if (!found.ok && found.error.code === "ENOENT") continue;
    if (!found.ok) return found;
    const copy = savedCopyPath(stateDir, path, sha256Of(found.value));
    const saved = await host.files.write(copy, found.value, { mode: 0o600 });
    if (!saved.ok) return saved;
    copies.add(copy);
  }
  return edits.length === 0 ? ok(undefined) : pruneOldestCopies(host, handEditsDirectory(stateDir), copies);
}

/**
 * Removes the oldest copies by modification time. The copies just made are always kept, because the clock may have gone
 * back.
 */
async function pruneOldestCopies(
  host: Host,
  directory: string,
  newCopies: ReadonlySet<string>,
): Promise<Result<void, AppError>> {
  const names = await host.files.list(directory);
  if (!names.ok) return names;
  const aged: { readonly path: string; readonly atMs: number }[] = [];
  for (const name of names.value) {
    const path = `${directory}/${name}`;
    const stat = await host.files.stat(path);
    if (stat.ok && stat.value !== null) aged.push({ path, atMs: stat.value.mtimeMs });
  }
  const isNew = ({ path }: { readonly path: string }): number => (newCopies.has(path) ? 1 : 0);
  for (const { path } of aged.toSorted((a, b) => isNew(b) - isNew(a) || b.atMs - a.atMs).slice(MAX_SAVED_COPIES)) {
    const removed = await host.files.remove(path);
    if (!removed.ok) return removed;
  }
  return ok(undefined);
}

export const describeHandEdits = (edits: readonly OverwrittenHandEdit[]): readonly string[] =>
  edits.map(
    ({ path, copy }) =>
      `${path} was edited by hand after it was applied; the edit is overwritten, and a copy is saved on the node as ${copy}`,
  );
