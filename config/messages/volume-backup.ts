import { problem, quoteUserText, type ValidationProblem } from "./codes.ts";

const PATH_HINT = "use a directory of its own, for example one below /srv";

/** Messages about `backup.volumes`. */
export const volumeBackupValidationMessages = {
  noDestination: (): ValidationProblem =>
    problem("missing", "backup.volumes has no destination", "set backup.volumes.path, or add backup.s3"),
  nothingToCopy: (): ValidationProblem =>
    problem("no-effect", "this node has no volumes to back up", "add a volumes block, or backup.volumes.directories"),
  endpointWithPath: (): ValidationProblem =>
    problem(
      "conflict",
      "restic cannot back up volumes to an endpoint that has a path",
      "remove the path from the endpoint, or set backup.volumes.path",
    ),
  notOnDataDisk: (path: string): ValidationProblem =>
    problem("value", `${quoteUserText(path)} is not below /var, /srv, /mnt or /opt`, PATH_HINT),
  systemDirectory: (path: string, reserved: string): ValidationProblem =>
    problem("value", `${quoteUserText(path)} overlaps ${reserved}, which holds the node's keys or state`, PATH_HINT),
  alreadyCopied: (path: string, other: string): ValidationProblem =>
    problem(
      "conflict",
      `${quoteUserText(path)} overlaps ${quoteUserText(other)}, which is already backed up`,
      "remove this entry, or name a directory beside the other one",
    ),
  copiesItself: (destination: string, source: string): ValidationProblem =>
    problem(
      "conflict",
      `the copies would go to ${quoteUserText(destination)}, which overlaps the data in ${quoteUserText(source)}`,
      "use a directory on another disk",
    ),
  erasedDestination: (directory: string): ValidationProblem =>
    problem("value", `the system may erase files in ${directory}, so it cannot hold backups`, PATH_HINT),
  sameDisk: (source: string): ValidationProblem =>
    problem(
      "same-disk",
      `the copies share a disk with the data in ${quoteUserText(source)}, and would be lost with it`,
      "use a path below the mountPoint of another disk, or remove this field and add backup.s3",
    ),
  invalidClaim: (name: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(name)} does not name a claim`,
      "write NAMESPACE/CLAIM in lower case, such as shop/db or shop/cache-*",
    ),
  unlistedDirectory: (path: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(path)} is not in backup.volumes.directories`,
      "add it there, or correct the name",
    ),
  invalidFilePattern: (pattern: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(pattern)} is not a usable file pattern`,
      "write a name such as *.tmp or a path such as /cache, without . or .. and with more than wildcards",
    ),
  workerWithoutVolumes: (): ValidationProblem =>
    problem(
      "role",
      "a worker has no control plane to back up",
      "add a volumes block to back up its volumes, or move backup to the controllers' documents",
    ),
  unusedOnWorker: (field: string): ValidationProblem =>
    problem(
      "no-effect",
      `backup.${field} has no effect on a worker`,
      "remove it; volumes go to backup.volumes.path or to backup.s3",
    ),
};
