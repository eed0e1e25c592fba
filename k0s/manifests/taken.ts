/** Whether k0s has brought an object into the cluster as its file has it now. Pure. */
import { isDeepStrictEqual } from "node:util";
import { parseJson } from "../../lib/core/json.ts";
import { valueAt } from "../merge.ts";
import type { WantedObject } from "../objects/wanted.ts";

/** What it was made of, as k0s notes it at each object. */
const LAST = "k0s.k0sproject.io/last-applied-configuration";

/** `isSettled`: k0s has had the time to write it anew, so that one that is there is the one. */
export function isTaken({ whole }: WantedObject, copy: unknown, isSettled: boolean): boolean {
  if (copy === undefined || valueAt(copy, ["metadata", "deletionTimestamp"]) !== undefined) return false;
  const last = valueAt(copy, ["metadata", "annotations", LAST]);
  return isSettled || (typeof last === "string" && isDeepStrictEqual(parseJson(last), plain(whole)));
}

/** Dates and the like as JSON has them. */
const plain = (value: unknown): unknown => parseJson(JSON.stringify(value));
