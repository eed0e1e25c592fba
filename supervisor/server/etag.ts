/** Implements conditional requests (RFC 9110, section 13). */
import { sha256Of } from "../../lib/core/sha256.ts";
import type { SuccessResponse, HttpResponse } from "./response.ts";
import { jsonResponse } from "./problem.ts";

/** Returns a JSON response whose ETag is a hash of the body, for bodies that have no version of their own. */
export function jsonWithEtag<Body>(body: Body): SuccessResponse<200, Body> {
  const hash = sha256Of(JSON.stringify(body));
  return jsonResponse(200, body, { etag: `"${hash.slice(0, 32)}"` });
}

/** Splits a header into entity tags, keeping any `W/` prefix. A tag may contain a comma. */
export const parseEntityTags = (list: string): readonly string[] =>
  list.match(/(?<=^|,)\s*(?:\*|(?:W\/)?"[^"]*")\s*(?=,|$)/g)?.map((tag) => tag.trim()) ?? [];

const withoutWeakPrefix = (tag: string): string => tag.replace(/^W\//, "");

/** Checks whether If-None-Match is `*` or lists this ETag, using the weak comparison. */
export function matchesIfNoneMatch(list: string | undefined, etag: string): boolean {
  return (
    list !== undefined &&
    parseEntityTags(list).some((tag) => tag === "*" || withoutWeakPrefix(tag) === withoutWeakPrefix(etag))
  );
}

/** Replaces a response with 304 if the client already has it. */
export function notModifiedIfCached(ifNoneMatch: string | undefined, response: HttpResponse): HttpResponse {
  const { etag } = response.headers;
  if (response.status !== 200 || etag === undefined || !matchesIfNoneMatch(ifNoneMatch, etag)) return response;
  return { status: 304, headers: { etag, "cache-control": "no-store" }, body: "" };
}
