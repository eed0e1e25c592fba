/** Decides what this cctl can do with a node of another release. */
import semver from "semver";
import { type AppError, appError } from "../../lib/core/app-error.ts";
import type { ErrorBody } from "../../api/wire.ts";
import { OLDEST_SUPPORTED_VERSION } from "../../lib/core/version.ts";
import { escapeControlChars } from "../output/printable.ts";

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

/** Compares releases. A development build counts as the release that it leads to. */
const isOlder = (version: string, other: string): boolean =>
  semver.lt(semver.coerce(version) ?? other, semver.coerce(other) ?? other);

/** Names the route or the fields that a node has refused because it does not know them. */
function listUnknown(route: string, status: number, { reason, problems = [] }: Partial<ErrorBody>): readonly string[] {
  // A route that exists gives a reason with its 404.
  if (status === 404 && reason === undefined) return [route];
  return problems.flatMap(({ code, path, message }) =>
    code === "unknown-key" ? path : code === "unrecognized_keys" ? (message.match(/(?<=")\w+(?=")/g) ?? []) : [],
  );
}

export interface VersionedResponse {
  /** The node as the command line names it. */
  readonly name: string;
  readonly version: string;
  readonly route: string;
  readonly status: number;
  readonly body: Partial<ErrorBody>;
}

/**
 * Returns an error if the node's release is no longer supported, or is older than `own` and does not know a route or a
 * field of the request. A node executes no part of a request that has an unknown field.
 */
export function findTooOldError(own: string, response: VersionedResponse): AppError | undefined {
  const { name, version, route, status, body } = response;
  if (!isOlder(version, own)) return undefined;
  const runs = `${name} runs Corium ${escapeControlChars(version)}`;
  if (isOlder(version, OLDEST_SUPPORTED_VERSION)) {
    return appError("too-old", `${runs}, which is no longer supported`, {
      hint: `upgrade it to ${OLDEST_SUPPORTED_VERSION} with the cctl of that release, or boot a blank machine from a current image`,
    });
  }
  const unknown = listUnknown(route, status, body);
  if (unknown.length === 0) return undefined;
  return appError("too-old", `${runs}, which does not know ${escapeControlChars(unknown.join(", "))}`, {
    hint: `upgrade it with \`cctl upgrade ${name} BUNDLE\`, or boot a blank machine from a current image`,
  });
}
