/** Finds the applications that an apply changes, and the recorded change that a rollback undoes. */
import type { ApplicationChange, ApplicationSettings } from "../../api/application-changes.ts";
import type { ApplyAnswer } from "../../api/wire.ts";
import type { Document } from "../../config/document.ts";
import { canonicalJson, isSameJson } from "../../lib/core/canonical-json.ts";
import { sha256Of } from "../../lib/core/sha256.ts";
import type { LiveNode } from "../engine/model.ts";
import type { ApplicationRequest } from "./model.ts";

export const backsUpVolumes = ({ status }: LiveNode): boolean => status.volumeBackup?.schedule !== undefined;

export interface CopyOptions {
  /** The documents of the machines that the apply covers, before and after it. */
  readonly documents: readonly { readonly current: Document | undefined; readonly next: Document }[];
  /** True with `--no-backup`. */
  readonly skipsBackup: boolean;
  /** A restore has just read its volumes from a backup, and must not stop because it cannot write one. */
  readonly isRestoring?: boolean;
}

/** `machines` hold the volumes of the changing applications. Their documents may be no part of the apply. */
export function selectCopies(
  { documents, skipsBackup, isRestoring = false }: CopyOptions,
  machines: readonly LiveNode[],
): ApplicationRequest["copies"] {
  const choices = documents.map(({ next }) => next.backup?.volumes?.beforeChange);
  if (skipsBackup) return "none";
  if (choices.includes(true)) return "all";
  if (choices.includes(false) || isRestoring) return "none";
  const backedUp = documents.filter(({ next }) => next.backup?.volumes !== undefined);
  // An apply that turns the backups on must not change an application before they can be made.
  if (backedUp.some(({ current }) => current !== undefined && current.backup?.volumes === undefined)) return "all";
  return backedUp.length > 0 || machines.some(backsUpVolumes) ? "backed-up" : "none";
}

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
