/** Reports the claims that are bound to this node but have no directory on it. */
import type { HealthProblem } from "../../api/checks/model.ts";
import { type MissingVolume } from "../../api/volume-backup.ts";
import type { Document } from "../../config/document.ts";
import { parseJson } from "../../lib/core/json.ts";
import type { Host } from "../../lib/core/ports.ts";

/** The watch keeps its findings here, so that a status needs no request to Kubernetes. */
export const MISSING_VOLUMES_PATH = "/run/corium/missing-volumes.json";
const MAX_IN_HEALTH_CHECK = 3;

export type LostDirectory = Pick<MissingVolume, "name" | "path">;

export async function isDirectoryMissing({ files }: Host, path: string): Promise<boolean> {
  const stat = await files.stat(path);
  return stat.ok && stat.value === null;
}

export function describeLostDirectory({ name, path }: LostDirectory, { backup }: Document): string {
  const command = `cctl volume restore NODE ${path}`;
  const fix =
    backup?.volumes === undefined
      ? `start it without its data with \`${command} --empty\``
      : `restore it with \`${command}\` (if it has no copy, add --empty to start without its data)`;
  return `the directory of volume claim ${name} is missing, so its pods cannot start; ${fix}, or delete the claim`;
}

/** Returns the watch's last findings, except those whose directory is back. */
export async function readLostDirectories(host: Host): Promise<readonly LostDirectory[]> {
  const text = await host.files.readText(MISSING_VOLUMES_PATH);
  const found = text.ok ? parseJson(text.value) : undefined;
  const lost: LostDirectory[] = [];
  for (const volume of Array.isArray(found) ? (found as readonly LostDirectory[]) : []) {
    if (await isDirectoryMissing(host, volume.path)) lost.push(volume);
  }
  return lost;
}

export async function readMissingVolumes(host: Host, document: Document): Promise<readonly MissingVolume[]> {
  const lost = document.volumes === undefined ? [] : await readLostDirectories(host);
  return lost.map((volume) => ({ ...volume, problem: describeLostDirectory(volume, document) }));
}

export function findMissingVolumeProblems(missing: readonly MissingVolume[] = []): readonly HealthProblem[] {
  if (missing.length === 0) return [];
  const more = missing.length - MAX_IN_HEALTH_CHECK;
  const parts = [
    ...missing.slice(0, MAX_IN_HEALTH_CHECK).map(({ problem }) => problem),
    ...(more > 0 ? [`\`cctl volume list NODE\` shows ${more} more`] : []),
  ];
  return [{ code: "claim-directory-missing", cause: parts.join("; ") }];
}
