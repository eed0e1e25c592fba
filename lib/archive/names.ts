/** What backups are called, and which of them retention lets go. */

const NAME = /^corium-([\w.-]+-[0-9a-f]{8})-(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d\.\d{3})Z\.tar\.age$/;

/** With its cluster: a node that founds a new one under its old name never removes the backups of the former. */
export const backupName = (hostname: string, clusterId: string, at: string): string =>
  `corium-${hostname}-${clusterId.slice(0, 8)}-${at.replaceAll(/[-:]/g, "")}.tar.age`;

/** Undefined for a name that is not a backup's. `maker`: the node and its cluster. */
export function parseName(name: string): { readonly maker: string; readonly at: string } | undefined {
  const [, maker, year, month, day, hour, minute, second] = NAME.exec(name) ?? [];
  return maker === undefined ? undefined : { maker, at: `${year}-${month}-${day}T${hour}:${minute}:${second}Z` };
}

/**
 * The names to remove, so that `keep` backups of the same maker stay. `good` was just read back, and stays whatever the clock
 * said. Every other file is somebody else's.
 */
export function expired(names: readonly string[], good: string, keep: number): readonly string[] {
  const maker = parseName(good)?.maker;
  const others = names.filter((name) => name !== good && maker !== undefined && parseName(name)?.maker === maker);
  return others
    .toSorted()
    .toReversed()
    .slice(keep - 1);
}
