/** What the first boot of a release that renders otherwise makes of the node: the same document, written anew. */
import type { UnitCommand } from "../../k0s/model.ts";
import { parseUnit } from "../../k0s/parse.ts";
import { doesAllOf, withCommand } from "../../k0s/unit.ts";
import type { RenderedFile } from "../../lib/core/rendered.ts";
import type { Operation, RenderedDigests } from "../../state/model.ts";
import { partOf } from "../../provision/parts/table.ts";

export const RENDER_STEPS = [
  { id: "render:check", title: "render anew, and check it" },
  { id: "render:write", title: "write what changed" },
  { id: "render:record", title: "record what the node runs" },
] as const;

/** A render that was recorded: which one, and by which renderer. Kept beside the baseline. */
export interface RenderRecord {
  readonly operation: string;
  readonly renderVersion: number;
}

/** Stands for the document's hash in the undo record: its document is the one that the baseline has already. */
export const renderMark = (operation: string): string => `render:${operation}`;

export function parseRenderRecord(text: string | undefined): RenderRecord | undefined {
  return text === undefined ? undefined : (JSON.parse(text) as RenderRecord);
}

/**
 * `operations`: the newest first. After a rollback the older release applies in its own words, and records them as those of
 * the renderer that it found.
 */
export function wasAppliedByAnother(operations: readonly Operation[], version: string): boolean {
  const last = operations.find(({ kind, phase }) => phase === "succeeded" && (kind === "apply" || kind === "render"));
  return last?.kind === "apply" && last.version !== version;
}

export interface RerenderPlan {
  /** Written before k0s starts, which then reads them. */
  readonly write: readonly RenderedFile[];
  /** Read at boot only, or no longer made: left as they are, and pending. */
  readonly left: readonly string[];
  readonly unit?: UnitChange;
}

/** The unit of k0s, where this release starts it with other arguments. */
export interface UnitChange {
  readonly file: RenderedFile;
  /** Digest of what was there; absent: somebody gave it arguments of their own, and may miss them. */
  readonly recorded?: string;
}

/** `filled`: as they would be on the disk, secrets and all; `digest` of their text. */
export function planRerender(
  filled: readonly RenderedFile[],
  recorded: RenderedDigests,
  digest: (content: string) => string,
): RerenderPlan {
  const changed = filled.filter(({ path, content }) => recorded[path] !== digest(content));
  const paths = new Set(filled.map(({ path }) => path));
  const isRerendered = ({ path }: RenderedFile): boolean => partOf(path)?.isRerendered === true;
  return {
    write: changed.filter(isRerendered),
    left: [
      ...changed.filter((file) => !isRerendered(file)).map(({ path }) => path),
      ...Object.keys(recorded).filter((path) => !paths.has(path)),
    ].toSorted(),
  };
}

/**
 * `found`: the unit that k0s has installed. Undefined where it has all arguments that it is to have, whatever somebody added
 * by hand, and where it is no unit of k0s any more. `k0s install --force` is not run: it takes the unit away for a moment,
 * and systemd, which has k0s waiting for this very program, would start what is not there.
 */
export function planUnit(
  found: Pick<RenderedFile, "path" | "content">,
  wanted: UnitCommand,
  digest: (content: string) => string,
): UnitChange | undefined {
  const command = parseUnit(found.content);
  if (!command.ok || doesAllOf(command.value, wanted)) return undefined;
  const file = { path: found.path, mode: 0o644, content: withCommand(found.content, wanted) };
  return doesAllOf(wanted, command.value) ? { file, recorded: digest(found.content) } : { file };
}
