/** Decides which values a first boot takes over from its cluster instead of the defaults. */
import type { Document } from "../../config/document.ts";
import type { InheritedSettings } from "../../config/inherited.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT, parseDocument } from "../../config/load.ts";
import { migrateOldJoinToken } from "../../config/old-defaults.ts";
import type { JoinToken } from "../../config/values/token.ts";
import { isSameJson } from "../../lib/core/canonical-json.ts";
import type { NodeStateStore } from "../../state/open.ts";
import { readRestoreRecord } from "../../state/restored.ts";
import type { ValidatedBootstrapDocument } from "./load-document.ts";

/** Returns false if the node had recorded other settings. */
function recordSettings({ baseline }: NodeStateStore, settings: InheritedSettings): boolean {
  const isUnchanged = isSameJson(baseline.inherited(), settings);
  if (!isUnchanged) baseline.inherit(settings);
  return isUnchanged;
}

/** Returns the document to plan with. A joining node learns its cluster's settings only when it has its token. */
export function inheritBeforePlan(state: NodeStateStore, { document, found }: ValidatedBootstrapDocument): Document {
  if (document.join === undefined) recordSettings(state, readRestoreRecord(state.meta)?.firstBoot?.inherited ?? {});
  return (
    parseDocument(found.text, { nowMs: NOW_MS_FOR_APPLIED_DOCUMENT, inherited: state.baseline.inherited() }).document ??
    document
  );
}

export const inheritFromJoinToken = (state: NodeStateStore, token: JoinToken): boolean =>
  recordSettings(state, token.inherited ?? migrateOldJoinToken(token.kubeletDirectory));
