/** Which release of an index a node takes by itself. */
import { compareBuild, gt, valid } from "semver";
import type { Listed } from "./index-model.ts";
import { judgeRelease } from "./judge.ts";
import type { Installed } from "./model.ts";

export interface Standing {
  readonly running: Installed;
  /** Releases that failed their trial here, or were rolled back from. */
  readonly failed: readonly { readonly version: string; readonly reason: string }[];
}

export interface Choice {
  readonly release?: Listed;
  /** The newest release for this machine, where that is not the one chosen. */
  readonly withheld?: { readonly version: string; readonly reason: string };
}

export const compareK0s = (a: string, b: string): number =>
  valid(a) && valid(b) ? compareBuild(a, b) : a.localeCompare(b);

/** The newest first, in an order that does not depend on that of the index. */
export function newerReleases(listed: readonly Listed[], running: Installed): readonly Listed[] {
  return listed
    .filter(
      ({ architecture, compatible }) => architecture === running.architecture && compatible === running.compatible,
    )
    .filter(({ version }) => gt(version, running.version))
    .toSorted(
      (a, b) =>
        compareBuild(b.version, a.version) ||
        compareK0s(b.k0sVersion, a.k0sVersion) ||
        a.digest.localeCompare(b.digest) ||
        a.file.localeCompare(b.file),
    );
}

/**
 * The newest release that needs nobody's consent. Where `minFrom` rules out a later one, this is the longest step towards it.
 * A version that failed is left alone in any build: who went back from it does not want it again overnight.
 */
export function selectRelease(listed: readonly Listed[], { running, failed }: Standing): Choice {
  let withheld: Choice["withheld"];
  for (const offered of newerReleases(listed, running)) {
    const { version, digest } = offered;
    const tried = failed.filter((one) => one.version === version).map(({ reason }) => ({ digest, reason }));
    const judged = judgeRelease({ running, offered, failed: tried, consent: {} });
    if (judged.ok) return { release: offered, ...(withheld && { withheld }) };
    withheld ??= { version, reason: judged.error.message };
  }
  return withheld === undefined ? {} : { withheld };
}
