/** Compares the locked k0s versions with the tags of k0s's repository. */
import { compareK0sVersions } from "../../../lib/bundle/index-steps.ts";
import { BuildError } from "../run.ts";

/** Returns `v1.36` for `v1.36.4+k0s.1`, and undefined for a pre-release or any other text. */
export const minorOfK0sRelease = (version: string): string | undefined =>
  /^(v\d+\.\d+)\.\d+\+k0s\.\d+$/.exec(version)?.[1];

function newestByMinor(versions: readonly string[]): ReadonlyMap<string, string> {
  const newest = new Map<string, string>();
  for (const version of versions.toSorted(compareK0sVersions)) {
    const minor = minorOfK0sRelease(version);
    if (minor !== undefined) newest.set(minor, version);
  }
  return newest;
}

export interface K0sUpdateReport {
  readonly lines: readonly string[];
  /** True if a locked minor version has a newer release. A newer minor version does not count. */
  readonly hasPatchRelease: boolean;
}

export function reportK0sUpdates(lockedVersions: readonly string[], tags: readonly string[]): K0sUpdateReport {
  const [locked, released] = [newestByMinor(lockedVersions), newestByMinor(tags)];
  const lines: string[] = [];
  let hasPatchRelease = false;
  for (const [minor, version] of locked) {
    const newest = released.get(minor);
    if (newest === undefined)
      throw new BuildError(`the repository has no release of k0s ${minor}; check --source and k0s/k0s.lock.json`);
    const isOutdated = compareK0sVersions(newest, version) > 0;
    hasPatchRelease ||= isOutdated;
    lines.push(isOutdated ? `${version} is outdated; run: ./dev k0s add ${newest}` : `${version} is up to date`);
  }
  const highest = [...locked.values()].at(-1) ?? "";
  for (const [minor, version] of released) {
    if (!locked.has(minor) && compareK0sVersions(version, highest) > 0)
      lines.push(`${version} is a newer minor version, which is not locked`);
  }
  return { lines, hasPatchRelease };
}
