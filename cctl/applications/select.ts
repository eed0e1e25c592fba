/** Finds the applications that an apply changes, and the recorded change that a rollback undoes. */
import type { ApplicationChange, ApplicationSettings } from "../../api/application-changes.ts";
import type { ApplyAnswer } from "../../api/wire.ts";
import type { Document } from "../../config/document.ts";
import { canonicalJson, isSameJson } from "../../lib/core/canonical-json.ts";
import { sha256Of } from "../../lib/core/sha256.ts";

export function listChangedApplications(plans: readonly Pick<ApplyAnswer, "fields">[]): readonly string[] {
  const paths = plans.flatMap(({ fields }) => fields.map(({ path }) => path));
  return [...new Set(paths.flatMap((path) => /^(?:addons|manifests)\[([^\]]+)\]/.exec(path)?.[1] ?? []))];
}

/** Returns undefined if the document has neither an add-on nor a stack of this name. */
export function selectSettings({ addons, manifests }: Document, wanted: string): ApplicationSettings | undefined {
  const [addon, stack] = [addons.find(({ name }) => name === wanted), manifests.find(({ name }) => name === wanted)];
  if (addon === undefined && stack === undefined) return undefined;
  // Only what decides which software runs counts, so that a new timeout or mirror does not hide the copies.
  const { chart: _chart, repository: _repository, timeout: _timeout, ...installed } = addon ?? {};
  return { digest: sha256Of(canonicalJson({ installed, stack })), version: addon?.version };
}

/** Selects the changes whose copies were made while the application had these settings, or at least this version. */
export function selectChangesFrom(
  changes: readonly ApplicationChange[],
  { digest, version }: ApplicationSettings,
): readonly ApplicationChange[] {
  const copied = changes.filter(({ copies }) => copies.length > 0);
  const hasLeftVersion = ({ from, to }: ApplicationChange): boolean =>
    version !== undefined && from.version === version && to.version !== version;
  return copied.filter((change) => change.from.digest === digest || hasLeftVersion(change));
}

/** Returns true if a rollback to these settings is the one that `change` records. */
export const isSameRollback = (
  change: ApplicationChange,
  changes: readonly ApplicationChange[],
  to: ApplicationSettings | undefined,
): boolean =>
  change.rollback !== undefined &&
  to !== undefined &&
  (change.to.digest === to.digest || isSameJson(selectChangesFrom(changes, to)[0]?.copies, change.rollback.copies));
