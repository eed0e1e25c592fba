/** Conditional requests: RFC 9110, section 13. */
import { sha256Of } from "../../lib/core/sha256.ts";
import type { Asked } from "./asked.ts";
import type { Answer, Outgoing } from "./outgoing.ts";
import { json } from "./problem.ts";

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
export function isHeld(header: Asked["header"], etag: string): boolean {
  const list = header("if-none-match");
  return list !== undefined && tagsIn(list).some((tag) => tag === "*" || opaque(tag) === opaque(etag));
}

/** 304 in the place of an answer that the client holds already. */
export function unlessHeld(header: Asked["header"], answer: Outgoing): Outgoing {
  const { etag } = answer.headers;
  if (answer.status !== 200 || etag === undefined || !isHeld(header, etag)) return answer;
  return { status: 304, headers: { etag, "cache-control": "no-store" }, body: "" };
}
