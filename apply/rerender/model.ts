/**
 * Types and pure planning for a re-render: on its first boot, a release with a new render version rewrites the files
 * for the same document.
 */
import type { K0sUnitCommand } from "../../k0s/model.ts";
import { parseK0sUnitCommand } from "../../k0s/parse.ts";
import { includesAllK0sArguments, replaceUnitCommand } from "../../k0s/unit.ts";
import type { RenderedFile } from "../../lib/core/rendered.ts";
import type { Operation } from "../../api/records.ts";
import type { RenderedFileDigests } from "../../state/model.ts";
import { findConfigPartForPath } from "../../render/parts.ts";

export const RERENDER_STEPS = [
  { id: "render:check", title: "re-render and validate the configuration" },
  { id: "render:write", title: "write the changed files" },
  { id: "render:record", title: "record the running configuration" },
] as const;

/** The operation and render version of the last completed re-render. Stored next to the baseline. */
export interface LastConfigRerender {
  readonly operation: string;
  readonly renderVersion: number;
}

/**
 * Returns the value that a re-render stores in its undo record instead of a document hash, because its document is
 * already the baseline's.
 */
export const rerenderUndoRecordHash = (operation: string): string => `render:${operation}`;

export function parseRerenderRecord(text: string | undefined): LastConfigRerender | undefined {
  return text === undefined ? undefined : (JSON.parse(text) as LastConfigRerender);
}

/**
 * Returns true if the last successful apply or re-render was an apply by another release. After a rollback, the older
 * release writes files in its own format but records them under the render version that it found. `operations` is
 * ordered newest first.
 */
export function wasLastAppliedByOtherRelease(operations: readonly Operation[], version: string): boolean {
  const last = operations.find(({ kind, phase }) => phase === "succeeded" && (kind === "apply" || kind === "render"));
  return last?.kind === "apply" && last.version !== version;
}

export interface RerenderPlan {
  /** The files to write before k0s starts and reads them. */
  readonly write: readonly RenderedFile[];
  /**
   * The files that are read only at boot or are no longer rendered. They stay untouched and are reported as pending.
   */
  readonly left: readonly string[];
  readonly unit?: K0sUnitChange;
}

/** The rewritten k0s unit file, for a release that starts k0s with different arguments. */
export interface K0sUnitChange {
  readonly file: RenderedFile;
  /**
   * The digest of the existing unit file. Absent if an operator added arguments by hand, so that the file is saved as a
   * manual edit.
   */
  readonly recorded?: string;
}

/**
 * Splits the changed files into those to rewrite now and those to leave pending. `filled` holds the files as they would
 * be on disk, with secrets filled in, and `digest` hashes their text.
 */
export function planRerender(
  filled: readonly RenderedFile[],
  recorded: RenderedFileDigests,
  digest: (content: string) => string,
): RerenderPlan {
  const changed = filled.filter(({ path, content }) => recorded[path] !== digest(content));
  const paths = new Set(filled.map(({ path }) => path));
  const isRerendered = ({ path }: RenderedFile): boolean => findConfigPartForPath(path)?.isRerendered === true;
  return {
    write: changed.filter(isRerendered),
    left: [
      ...changed.filter((file) => !isRerendered(file)).map(({ path }) => path),
      ...Object.keys(recorded).filter((path) => !paths.has(path)),
    ].toSorted(),
  };
}

/**
 * Plans a rewrite of the unit file that k0s installed. Returns undefined if the unit already has every wanted argument,
 * whatever was added by hand, or if it no longer starts k0s. `k0s install --force` is avoided because it briefly
 * removes the unit, and systemd, which has k0s waiting for this daemon, would then try to start a missing unit.
 */
export function planK0sUnitChange(
  found: Pick<RenderedFile, "path" | "content">,
  wanted: K0sUnitCommand,
  digest: (content: string) => string,
): K0sUnitChange | undefined {
  const command = parseK0sUnitCommand(found.content);
  if (!command.ok || includesAllK0sArguments(command.value, wanted)) return undefined;
  const file = { path: found.path, mode: 0o644, content: replaceUnitCommand(found.content, wanted) };
  return includesAllK0sArguments(wanted, command.value) ? { file, recorded: digest(found.content) } : { file };
}
