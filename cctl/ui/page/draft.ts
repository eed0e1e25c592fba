/** What was typed for a node outlives its tab, in memory only: a document may hold secrets. */
import type { Result } from "../../../lib/core/result.ts";
import type { Plan } from "../model.ts";
import { useEvent } from "./hooks.ts";

export interface Draft {
  readonly document: string;
  /** The document has changes that were typed here and are not applied. */
  readonly isTyped?: boolean;
  readonly confirmWithin: string;
  readonly ownsPatch: boolean;
  readonly busyWith?: string | undefined;
  readonly plan?: Plan | undefined;
  readonly outcome?: Result<string, string> | undefined;
  /** The operation that the apply has left waiting. */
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
