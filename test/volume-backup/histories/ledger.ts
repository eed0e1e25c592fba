/**
 * Records which writes each copy holds, and states the rule for a restore. The ledger reads only what restic is told and
 * prints, so it does not share the product's mistakes about numbers, dates or predecessors.
 */
import type { ExecRequest, ExecResult } from "../../../lib/core/ports.ts";

/** The content of one volume or named directory at one moment. */
export interface Version {
  /** The text of its file, which is absent if the directory is empty. */
  readonly rows?: string;
  /** The changes that led to it, oldest first. Going back to a copy is a change too. */
  readonly changes: readonly string[];
  /** The cluster or the rehearsal that made the last change. */
  readonly owner?: string;
}

export const EMPTY: Version = { changes: [] };

export interface Copy {
  readonly path: string;
  readonly version: Version;
  isGood: boolean;
}

export const describeVersion = (version: Version | undefined): string =>
  version?.owner === undefined ? "nothing" : `[${version.changes.join(" ")}] of ${version.owner}`;

const shorten = (id: string): string => id.slice(0, 8);

export function createLedger() {
  const copies = new Map<string, Copy>();
  /** A snapshot gets a new ID when it is tagged. */
  const originals = new Map<string, string>();
  const toKey = (id: string): string => originals.get(shorten(id)) ?? shorten(id);
  const find = (id: string): Copy | undefined => copies.get(toKey(id));
  return {
    find,
    listCopies: (path: string): readonly Copy[] => [...copies.values()].filter((it) => it.isGood && it.path === path),
    /** Records a call to restic. `versions` is what the machine's disk holds. */
    record({ argv }: ExecRequest, result: ExecResult, versions: ReadonlyMap<string, Version>): void {
      if (result.exitCode !== 0) return;
      const [command, ...operands] = argv.slice(1).filter((word) => !word.startsWith("-"));
      const [operand = ""] = operands;
      const version = versions.get(operand);
      const created = /"snapshot_id":"(\w+)"/.exec(result.stdout)?.[1];
      if (command === "backup" && created !== undefined && version !== undefined)
        copies.set(shorten(created), { path: operand, version, isGood: false });
      const tagged = command === "tag" && argv.includes("--add=good") ? find(operand) : undefined;
      if (tagged !== undefined) tagged.isGood = true;
      if (command === "forget") for (const id of operands) copies.delete(toKey(id));
      if (command !== "snapshots") return;
      // restic 0.14 prints a line about the password first.
      const listing = result.stdout.slice(result.stdout.indexOf("["));
      for (const { id, original = id } of JSON.parse(listing) as { id: string; original?: string }[])
        originals.set(shorten(id), shorten(original));
    },
  };
}

export type Ledger = ReturnType<typeof createLedger>;

/** Everything that exists of one volume when a restore starts. */
export interface Evidence {
  readonly cluster: string;
  /** What the volume held when the cluster last ran. */
  readonly truth: Version;
  readonly disk: Version | undefined;
  readonly copies: readonly Copy[];
}

const isForeign = ({ cluster }: Evidence, version: Version | undefined): boolean =>
  (version?.owner ?? cluster) !== cluster;

const countShared = (a: Version, b: Version): number => a.changes.filter((it, at) => b.changes[at] === it).length;

const isPartOf = (a: Version, b: Version): boolean => countShared(a, b) === a.changes.length;

export const formatWayBack = (rows: string | undefined): string => `back-to-${rows}#`;

/**
 * Counts the changes of the true data that a version has. A copy that the operator went back to has the data of that later
 * moment too, and so has what another machine has made of it. Foreign data is worse than none.
 */
export function rate(evidence: Evidence, version = EMPTY): number {
  const { truth } = evidence;
  const shared = countShared(version, truth);
  const bases = [version.rows, ...(isPartOf(version, truth) ? [] : [version.changes[shared - 1]])].map(formatWayBack);
  const wayBack = truth.changes.findLastIndex((change) => bases.some((base) => change.startsWith(base)));
  return isForeign(evidence, version) ? -1 : Math.max(shared, wayBack + 1);
}

export const selectBest = (evidence: Evidence, versions: readonly (Version | undefined)[]): Version | undefined =>
  versions.toSorted(
    (a = EMPTY, b = EMPTY) =>
      rate(evidence, b) - rate(evidence, a) || countShared(b, evidence.truth) - countShared(a, evidence.truth),
  )[0];

const listSources = ({ disk, copies }: Evidence) => [disk, ...copies.map(({ version }) => version)];

/** Returns the version that a volume has, given the text of its file. */
export function identify(evidence: Evidence, rows: string | undefined): Version {
  const matches = listSources(evidence).filter((version) => version !== undefined && version.rows === rows);
  return selectBest(evidence, matches) ?? (rows === undefined ? EMPTY : { rows, changes: [rows], owner: "nobody" });
}

/** Returns how a restore that ended with `result` broke the rule. `wasAsked` is true if the operator chose a side. */
export function findBreach(evidence: Evidence, result: Version, wasAsked: boolean): string | undefined {
  const { disk, truth } = evidence;
  const best = selectBest(evidence, listSources(evidence));
  const outcome = `${result === disk ? "kept the disk's" : "ended with"} ${describeVersion(result)}`;
  const manner = wasAsked ? "despite the operator's choice" : "without asking";
  if (isForeign(evidence, result)) return `${outcome} for ${evidence.cluster} ${manner}`;
  if (rate(evidence, best) > Math.max(0, rate(evidence, result)) && result.rows !== truth.rows)
    return `${outcome} ${manner}, although ${best === disk ? "the disk" : "a copy"} had ${describeVersion(best)}`;
  if (disk !== undefined && disk.rows !== result.rows && !isPartOf(disk, result) && !wasAsked)
    return `${outcome}, and deleted the disk's ${describeVersion(disk)} ${manner}`;
  return undefined;
}

/** Returns true if the copies are earlier states of the true data, and the disk has none or holds all that they hold. */
export function doSourcesAgree(evidence: Evidence): boolean {
  const { disk, truth } = evidence;
  const own = evidence.copies.map(({ version }) => version).filter((version) => !isForeign(evidence, version));
  if (disk !== undefined && (isForeign(evidence, disk) || !isPartOf(disk, truth))) return false;
  const uncopied = truth.changes.slice(Math.max(0, ...own.map(({ changes }) => changes.length)));
  return own.every((version) => isPartOf(version, disk ?? truth)) && !uncopied.some((change) => change.includes("#"));
}
