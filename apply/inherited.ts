/** Tells a plan what the cluster keeps from before the defaults changed, and whether the node can still roll back. */
import { describeInheritedSettings } from "../config/inherited.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT, parseDocument } from "../config/load.ts";
import { listFieldsMisreadBy } from "../config/old-defaults.ts";
import type { ApplyDependencies, ParsedApply } from "./service/model.ts";

export function listInheritedSettings({ state }: ApplyDependencies, { text }: ParsedApply): readonly string[] {
  const inherited = state.baseline.inherited();
  if (Object.keys(inherited).length === 0) return [];
  const { written } = parseDocument(text, { nowMs: NOW_MS_FOR_APPLIED_DOCUMENT });
  return written === undefined ? [] : describeInheritedSettings(written, inherited);
}

export function describeEndOfRollback(
  { state, findOtherRelease }: ApplyDependencies,
  { text, baseline }: ParsedApply,
): readonly string[] {
  const version = findOtherRelease?.();
  if (version === undefined) return [];
  const listFields = (each: string) => listFieldsMisreadBy(version, each, state.baseline.inherited());
  const fields = listFields(text);
  if (fields.length === 0 || listFields(baseline.document.text).length > 0) return [];
  return [`this ENDS THE ROLLBACK to release ${version}, which would refuse or misread ${fields.join(", ")}`];
}
