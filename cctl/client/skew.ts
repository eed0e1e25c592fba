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
  return appError(
    "skew",
    `version mismatch: this client (${own}) is too far from the node's version (${theirs.version}) to make changes`,
    {
      hint: `use a ${theirs.major}.${theirs.minor} client; read-only commands, upgrade and rollback still work with this one`,
    },
  );
}
