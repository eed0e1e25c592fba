/** Conditional requests: RFC 9110, section 13. */
import { sha256Of } from "../kit/sha256.ts";
import { json } from "./problem.ts";
import type { Answer } from "./reply.ts";

/** For a body that has no version of its own. */
export function jsonWithEtag<Body>(body: Body): Answer<200, Body> {
  const hash = sha256Of(JSON.stringify(body));
  return json(200, body, { etag: `"${hash.slice(0, 32)}"` });
}

/** The entity tags of a list, each with its `W/`. A comma may stand inside of one. */
export const tagsIn = (list: string): readonly string[] =>
  list.match(/(?<=^|,)\s*(?:\*|(?:W\/)?"[^"]*")\s*(?=,|$)/g)?.map((tag) => tag.trim()) ?? [];

const opaque = (tag: string): string => tag.replace(/^W\//, "");

/** Whether If-None-Match names this one: by the weak comparison, in a list, or as `*`. */
export function isHeld(headers: Headers, etag: string): boolean {
  const list = headers.get("if-none-match");
  return list !== null && tagsIn(list).some((tag) => tag === "*" || opaque(tag) === opaque(etag));
}

/** 304 in the place of an answer that the client holds already. */
export function unlessHeld(headers: Headers, response: Response): Response {
  const etag = response.status === 200 && headers.has("if-none-match") ? response.headers.get("etag") : null;
  if (etag === null || !isHeld(headers, etag)) return response;
  return new Response(null, { status: 304, headers: { etag, "cache-control": "no-store" } });
}
