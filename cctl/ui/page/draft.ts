/**
 * Keeps the document draft for each node across tab switches. It stays in memory only, because a document may contain
 * secrets.
 */
import type { Result } from "../../../lib/core/result.ts";
import type { Plan } from "../model.ts";
import { useEvent } from "./hooks.ts";

export interface Draft {
  readonly document: string;
  /** True if the document has edits typed on this page that are not applied yet. */
  readonly isTyped?: boolean;
  readonly confirmWithin: string;
  readonly ownsPatch: boolean;
  readonly busyWith?: string | undefined;
  readonly plan?: Plan | undefined;
  readonly outcome?: Result<string, string> | undefined;
  /** The ID of the applied operation that awaits confirmation. */
  readonly waits?: string | undefined;
}

const EMPTY: Draft = { document: "", confirmWithin: "", ownsPatch: false };
const drafts = new Map<string, Draft>();
const changes = new EventTarget();

export function useDraft(node: string): readonly [Draft, (changed: Partial<Draft>) => void] {
  const read = (): Draft => drafts.get(node) ?? EMPTY;
  const change = (changed: Partial<Draft>): void => {
    drafts.set(node, { ...read(), ...changed });
    changes.dispatchEvent(new Event("change"));
  };
  return [useEvent(changes, "change", read), change];
}
