/** A restore stops where its sources disagree, until the operator has chosen one. This file is pure. */

/** One of the sources that disagree. */
export interface ConflictSide {
  /** The value of `--prefer` that chooses it: `backup`, `disk`, `file` or the short ID of a snapshot. */
  readonly id: string;
  /** What this source holds, and what is lost if it is chosen. */
  readonly description: string;
  /** Present if `--prefer` cannot choose this side. It says what to do instead. */
  readonly instead?: string;
}

/** Data for which a restore has found several sources, and cannot prove that the one it would take is the newest. */
export interface RestoreConflict {
  /** `datastore`, NAMESPACE/CLAIM, the path of a named directory, or a field of the document. */
  readonly subject: string;
  readonly sides: readonly ConflictSide[];
  /** The ID of the side that the operator has chosen. */
  readonly chosen?: string;
}

/** The IDs of the chosen sides by subject. The subject `*` applies to every conflict that has such a side. */
export type RestorePreferences = Readonly<Record<string, string>>;

export const ANY_SUBJECT = "*";

/** Sets `chosen` if the operator has chosen one of the sides. A choice for the subject itself overrides a general one. */
export function resolveConflict(conflict: RestoreConflict, preferences: RestorePreferences = {}): RestoreConflict {
  const wanted = preferences[Object.hasOwn(preferences, conflict.subject) ? conflict.subject : ANY_SUBJECT];
  const side = conflict.sides.find(({ id, instead }) => id === wanted && instead === undefined);
  return side === undefined ? conflict : { ...conflict, chosen: side.id };
}

/** With `--volume-data none`, the operator has already declined the copies that the document's `backup` would supply. */
export function omitDeclinedVolumeConflicts<T extends { readonly conflicts?: readonly RestoreConflict[] }>(
  plan: T,
  volumeDataMode: string,
): T {
  if (volumeDataMode !== "none" || plan.conflicts === undefined) return plan;
  return { ...plan, conflicts: plan.conflicts.filter(({ subject }) => !subject.startsWith("backup.")) };
}

/** Names the subject as `MACHINE:SUBJECT`, for a plan that has several machines. */
export const qualifyConflict = (machine: string, conflict: RestoreConflict): RestoreConflict => ({
  ...conflict,
  subject: `${machine.toLowerCase()}:${conflict.subject}`,
});

const QUALIFIED_SUBJECT = /^([\w.-]+):(.+)$/;

/** Lists, in lower case, the machines that the choices name. */
export const listPreferredMachines = (preferences: RestorePreferences): readonly string[] =>
  Object.keys(preferences).flatMap((key) => QUALIFIED_SUBJECT.exec(key)?.[1]?.toLowerCase() ?? []);

/** Returns the choices that apply to one machine, without its name. */
export function selectMachinePreferences(machine: string, preferences: RestorePreferences = {}): RestorePreferences {
  const entries = Object.entries(preferences).map(([key, side]) => {
    const [, name, subject = key] = QUALIFIED_SUBJECT.exec(key) ?? [];
    return { name: name?.toLowerCase(), entry: [subject, side] as const };
  });
  const selectFor = (wanted?: string) => entries.flatMap(({ name, entry }) => (name === wanted ? [entry] : []));
  return Object.fromEntries([...selectFor(undefined), ...selectFor(machine.toLowerCase())]);
}

/**
 * Adds the choices for the conflicts that a plan has shown. A first boot needs them by subject, because a general choice
 * must not delete a datastore that nobody has seen.
 */
export const withShownChoices = (
  preferences: RestorePreferences,
  shown: readonly RestoreConflict[],
): RestorePreferences => ({
  ...preferences,
  ...Object.fromEntries(shown.flatMap(({ subject, chosen }) => (chosen === undefined ? [] : [[subject, chosen]]))),
});

/** Returns the `prefer` field of a request. */
export const toPreferField = (prefer: RestorePreferences = {}): { readonly prefer?: RestorePreferences } =>
  Object.keys(prefer).length === 0 ? {} : { prefer };
