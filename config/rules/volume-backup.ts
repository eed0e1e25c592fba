import { findInnermost, isAtOrBelow, RESERVED_STATE_DIR_ENTRIES } from "../../lib/core/paths.ts";
import type { ValidationProblem } from "../messages/codes.ts";
import { volumeBackupValidationMessages as messages } from "../messages/volume-backup.ts";
import { listDocumentMountPoints } from "../storage/mount-points.ts";
import { copiesVolumes, hasEndpointPath } from "../schema/volume-coverage.ts";
import { DEFAULT_VOLUMES_PATH, RESERVED_DIRECTORIES } from "../schema/volumes.ts";
import { definedEntriesWithIndex, type ValidationRuleContext } from "./rule.ts";

const BLOCK = ["backup", "volumes"];
const STATE_DIRECTORY = "/var/lib/corium";

/** A node can read its own volume backups, so these directories go only into the age-encrypted cluster backup. */
const SYSTEM_DIRECTORIES: readonly string[] = [
  "/var/lib/k0s",
  "/var/lib/kubelet",
  "/var/lib/cloud",
  "/var/lib/iscsi",
  "/var/corium",
  "/var/run",
  STATE_DIRECTORY,
  ...RESERVED_STATE_DIR_ENTRIES.map((name) => `${STATE_DIRECTORY}/${name}`),
];

const overlaps = (a: string, b: string): boolean => isAtOrBelow(a, b) || isAtOrBelow(b, a);

function findPathProblem(context: ValidationRuleContext, path: string): ValidationProblem | undefined {
  // A data disk may be mounted below the state directory.
  const isOnOwnDisk = listDocumentMountPoints(context.draft).some(
    (point) => point.startsWith(`${STATE_DIRECTORY}/`) && isAtOrBelow(path, point),
  );
  const reserved = SYSTEM_DIRECTORIES.find(
    (each) => overlaps(path, each) && !(isOnOwnDisk && each === STATE_DIRECTORY),
  );
  if (reserved !== undefined) return messages.systemDirectory(path, reserved);
  return /^\/(var|srv|mnt|opt)\//.test(path) ? undefined : messages.notOnDataDisk(path);
}

export function validateVolumeBackupConfig(context: ValidationRuleContext): void {
  const { backup, role, volumes } = context.draft;
  if (backup === undefined || !context.isValidAt(["backup", "enabled"]) || !copiesVolumes(context.draft)) return;
  for (const field of role === "worker" ? ["path", "receiver"] : []) {
    if (context.given(["backup", field])) context.report(["backup", field], messages.unusedOnWorker(field));
  }
  const { directories = [], overrides = [] } = backup.volumes ?? {};
  if (directories.length === 0 && !context.given(["volumes"]) && context.isValidAt(BLOCK))
    context.report(BLOCK, messages.nothingToCopy());
  const sources = volumes === undefined ? [] : [volumes.path ?? DEFAULT_VOLUMES_PATH];
  for (const [index, directory] of definedEntriesWithIndex(directories)) {
    const other = sources.find((source) => overlaps(source, directory));
    const found = findPathProblem(context, directory) ?? (other && messages.alreadyCopied(directory, other));
    if (found) context.report([...BLOCK, "directories", index], found);
    else sources.push(directory);
  }
  for (const [index, { name }] of definedEntriesWithIndex(overrides)) {
    if (name?.startsWith("/") === true && !directories.includes(name))
      context.report([...BLOCK, "overrides", index, "name"], messages.unlistedDirectory(name));
  }
  checkDestination(context, sources);
}

function findRiskToCopies(
  context: ValidationRuleContext,
  path: string,
  sources: readonly string[],
): ValidationProblem | undefined {
  const destination = `${path}/volumes`;
  const source = sources.find((each) => overlaps(each, destination));
  if (source !== undefined) return messages.copiesItself(destination, source);
  const erased = RESERVED_DIRECTORIES.find((each) => each !== STATE_DIRECTORY && isAtOrBelow(path, each));
  if (erased !== undefined) return messages.erasedDestination(erased);
  const points = listDocumentMountPoints(context.draft);
  const neighbor = sources.find((each) => findInnermost(each, points) === findInnermost(destination, points));
  return neighbor === undefined ? undefined : messages.sameDisk(neighbor);
}

function checkDestination(context: ValidationRuleContext, sources: readonly string[]): void {
  const { volumes, s3 } = context.draft.backup ?? {};
  const field = [...BLOCK, "path"];
  if (volumes?.path !== undefined) {
    const found = findPathProblem(context, volumes.path) ?? findRiskToCopies(context, volumes.path, sources);
    if (found) context.report(field, found);
  }
  if (context.given(field)) return;
  if (!context.given(["backup", "s3"])) context.report(field, messages.noDestination());
  else if (s3?.endpoint !== undefined && hasEndpointPath(s3.endpoint))
    context.report(["backup", "s3", "endpoint"], messages.endpointWithPath());
}
