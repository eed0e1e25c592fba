/** Decides whether k0s has applied the current version of a manifest object to the cluster. */
import { isDeepStrictEqual } from "node:util";
import { getValueAtPath } from "../../config/path.ts";
import { parseJson } from "../../lib/core/json.ts";
import type { ManifestObject } from "../objects/batch.ts";

/** The annotation in which k0s stores the manifest that it last applied to an object. */
export const LAST_APPLIED_ANNOTATION = "k0s.k0sproject.io/last-applied-configuration";

/**
 * Returns true if the live object matches its manifest. With `isSettled`, k0s has had time to update it, so any
 * existing object counts.
 */
export function isManifestObjectApplied({ whole }: ManifestObject, liveObject: unknown, isSettled: boolean): boolean {
  if (liveObject === undefined || getValueAtPath(liveObject, ["metadata", "deletionTimestamp"]) !== undefined)
    return false;
  const last = getValueAtPath(liveObject, ["metadata", "annotations", LAST_APPLIED_ANNOTATION]);
  return isSettled || (typeof last === "string" && isDeepStrictEqual(parseJson(last), toJsonValue(whole)));
}

/** Converts values such as dates to their JSON form. */
const toJsonValue = (value: unknown): unknown => parseJson(JSON.stringify(value));
