import semver from "semver";
import { type AppError, appError } from "../../lib/core/app-error.ts";

/**
 * Returns an error unless cctl and the node have the same major version and are at most one minor version apart, as
 * writes require. Development builds (with a prerelease part) and unparsable versions are allowed.
 */
export function findVersionSkewError(own: string, node: string | undefined): AppError | undefined {
  const mine = semver.parse(own);
  const theirs = semver.parse(node ?? "");
  if (mine === null || theirs === null) return undefined;
  if (mine.prerelease.length > 0 || theirs.prerelease.length > 0) return undefined;
  if (mine.major === theirs.major && Math.abs(mine.minor - theirs.minor) <= 1) return undefined;
  return appError("skew", `this cctl is ${own}, the node runs ${theirs.version}: too far apart to change it`, {
    hint: `use a cctl of ${theirs.major}.${theirs.minor}; reading, upgrade and rollback work with this one`,
  });
}
