/** Reads from a document as it is written, before defaults are applied, whether its volumes are backed up. */
import { getValueAtPath } from "../path.ts";

const isGiven = (written: unknown, ...path: readonly string[]): boolean =>
  (getValueAtPath(written, path) ?? undefined) !== undefined;

/** Returns true if the document turns off all backups, or those of volumes. */
export const declinesVolumeBackups = (written: unknown): boolean =>
  getValueAtPath(written, ["backup", "enabled"]) === false ||
  getValueAtPath(written, ["backup", "volumes", "enabled"]) === false;

/** restic cannot use an endpoint that has a path. */
export const hasEndpointPath = (endpoint: string): boolean => /[^/]/.test(URL.parse(endpoint)?.pathname ?? "");

/** A `backup.volumes` block asks for copies by itself. Without one, volumes go to the bucket, if there is one. */
export function copiesVolumes(written: unknown): boolean {
  if (declinesVolumeBackups(written)) return false;
  if (isGiven(written, "backup", "volumes")) return true;
  const endpoint = getValueAtPath(written, ["backup", "s3", "endpoint"]);
  return isGiven(written, "volumes") && typeof endpoint === "string" && !hasEndpointPath(endpoint);
}
