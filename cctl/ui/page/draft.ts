/**
 * Keeps the document draft for each node across tab switches. It stays in memory only, because a document may contain
 * secrets.
 */
import type { Result } from "../../../lib/core/result.ts";
import type { UiApplyPlan } from "../model.ts";
import { useValueRefreshedOnEvent } from "./hooks.ts";

export interface ApplyTabDraft {
  readonly document: string;
  /** True if the document has edits typed on this page that are not applied yet. */
  readonly isTyped?: boolean;
  readonly confirmWithin: string;
  readonly ownsPatch: boolean;
  readonly busyWith?: string | undefined;
  readonly plan?: UiApplyPlan | undefined;
  readonly outcome?: Result<string, string> | undefined;
  /** The ID of the applied operation that awaits confirmation. */
  readonly waits?: string | undefined;
}

const EMPTY: ApplyTabDraft = { document: "", confirmWithin: "", ownsPatch: false };
const drafts = new Map<string, ApplyTabDraft>();
const changes = new EventTarget();

export function useDocumentDraft(node: string): readonly [ApplyTabDraft, (changed: Partial<ApplyTabDraft>) => void] {
  const read = (): ApplyTabDraft => drafts.get(node) ?? EMPTY;
  const change = (changed: Partial<ApplyTabDraft>): void => {
    drafts.set(node, { ...read(), ...changed });
    changes.dispatchEvent(new Event("change"));
  };
  return [useValueRefreshedOnEvent(changes, "change", read), change];
}
