/**
 * Decides whether the machines' own changes must come before a change of add-ons. That change waits for the add-ons'
 * pods, which cannot start until the machines can get their images.
 */
import { NOW_MS_FOR_APPLIED_DOCUMENT, parseDocument } from "../../config/load.ts";
import { CLUSTER_WIDE_BLOCKS, extractClusterWideBlocks, mergeClusterWideBlocks } from "../../config/with-blocks.ts";
import { changesSharedSettings } from "./lint.ts";
import type { ClusterSnapshot, PlannedMachine } from "./model.ts";
import { takesPartInGrowth } from "./plan-grow.ts";

const PULL_PATHS = /^(?:images|registries|proxy|trust)\b/;
const ADDON_PATHS = /^addons\[/;

/** The documents that controllers run between the two phases: their new one, but with their old shared settings. */
export type InterimDocuments = ReadonlyMap<PlannedMachine, string>;

/** Returns undefined if the shared settings come first, as they usually do. */
export function planInterimDocuments(snapshot: ClusterSnapshot): InterimDocuments | undefined {
  const changing = snapshot.machines.filter(({ action }) => action === "change");
  const isChanged = (paths: RegExp): boolean =>
    changing.some(({ answer }) => answer?.fields.some(({ path }) => paths.test(path)) === true);
  if (!isChanged(PULL_PATHS) || !isChanged(ADDON_PATHS) || changing.some(takesPartInGrowth(snapshot))) return undefined;
  const documents = new Map<PlannedMachine, string>();
  for (const one of changing.filter(changesSharedSettings)) {
    const text = withOldSharedSettings(one);
    if (text === undefined) return undefined;
    documents.set(one, text);
  }
  return documents;
}

/** Returns undefined if the rest of the new document conflicts with the old shared settings. */
function withOldSharedSettings({ text, current }: PlannedMachine): string | undefined {
  if (current === undefined) return undefined;
  const blocks = extractClusterWideBlocks(current.text, CLUSTER_WIDE_BLOCKS);
  const merged = blocks.ok ? mergeClusterWideBlocks(text, blocks.value) : blocks;
  if (!merged.ok) return undefined;
  return parseDocument(merged.value, { nowMs: NOW_MS_FOR_APPLIED_DOCUMENT }).document && merged.value;
}
