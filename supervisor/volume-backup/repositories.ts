/** Finds and opens the repositories of a cluster's nodes. Nothing here writes to the destination. */
import { dirname } from "node:path";
import type { Document } from "../../config/document.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import type { Secret } from "../../lib/core/secret.ts";
import type { ResticRepository } from "../../restic/model.ts";
import { openVolumeDestination, type VolumeDestination } from "./destination.ts";
import {
  PASSWORD_FILE_PREFIX,
  parsePasswordFileName,
  passwordFileName,
  type RepositoryDependencies,
  repositoryDirectoryName,
  RESTIC_WORK_DIRECTORY,
} from "./model.ts";
import { readRepositoryInfos, type RepositoryInfo } from "./sequence.ts";

export interface StoredRepository {
  /** `NODE-SUFFIX`. */
  readonly name: string;
  readonly node: string;
  /** An age file that holds the password as text, without a newline. */
  readonly encryptedPassword: Uint8Array;
  readonly info: RepositoryInfo | undefined;
}

/** Lists the cluster's repositories that have snapshots, including those of machines that no longer exist. */
export async function listRepositories(
  ports: RepositoryDependencies,
  document: Document,
): Promise<Result<readonly StoredRepository[], AppError>> {
  const destination = await openVolumeDestination(ports, document);
  if (!destination.ok) return destination;
  const files = await destination.value.list(PASSWORD_FILE_PREFIX);
  if (!files.ok) return files;
  const infos = await readRepositoryInfos(destination.value);
  if (!infos.ok) return infos;
  const repositories: StoredRepository[] = [];
  for (const file of files.value) {
    const parsed = parsePasswordFileName(file);
    if (parsed === undefined) continue;
    const snapshots = await destination.value.list(`${repositoryDirectoryName(parsed.name)}/snapshots/`);
    if (!snapshots.ok) return snapshots;
    if (snapshots.value.length === 0) continue;
    const content = await destination.value.read(file);
    if (!content.ok) return content;
    repositories.push({ ...parsed, encryptedPassword: content.value, info: infos.value.get(parsed.name) });
  }
  return ok(repositories);
}

/** Lists the repositories that have snapshots but no password file, which is the first to expire under a lifecycle rule. */
export async function listRepositoriesWithoutPassword(
  ports: RepositoryDependencies,
  document: Document,
  listed: readonly StoredRepository[],
): Promise<Result<readonly Omit<StoredRepository, "encryptedPassword">[], AppError>> {
  const destination = await openVolumeDestination(ports, document);
  if (!destination.ok) return destination;
  const infos = await readRepositoryInfos(destination.value);
  if (!infos.ok) return infos;
  const found = [];
  for (const [name, info] of infos.value) {
    const parsed = parsePasswordFileName(passwordFileName(name));
    if (parsed === undefined || listed.some((each) => each.name === name)) continue;
    const snapshots = await destination.value.list(`${repositoryDirectoryName(name)}/snapshots/`);
    if (!snapshots.ok) return snapshots;
    if (snapshots.value.length > 0) found.push({ ...parsed, info });
  }
  return ok(found);
}

/** Prepares the calls to one repository. The first call fails with `wrong-key` if the password is wrong. */
export async function openRepository(
  ports: RepositoryDependencies,
  document: Document,
  name: string,
  password: Secret,
): Promise<Result<ResticRepository, AppError>> {
  const destination = await openVolumeDestination(ports, document);
  return destination.ok ? openRepositoryAt(ports, destination.value, name, password) : destination;
}

/** restic writes a few pack files of 16 MiB at a time, and its cache grows with the repository. */
const WORK_SPACE_BYTES = 256 * 1024 * 1024;

async function isNearlyFull({ large }: Host, directory: string): Promise<boolean> {
  const space = await large.statFilesystem(directory);
  if (!space.ok) return false;
  const { availableBytes, sizeBytes, inodes, freeInodes } = space.value;
  return availableBytes < Math.min(WORK_SPACE_BYTES, sizeBytes / 10) || freeInodes < Math.min(1000, inodes / 10);
}

/** On a full disk, restic works in RAM and without a cache, because a backup is the first step out of that state. */
export async function openRepositoryAt(
  { host, paths, signal, workDirectory = RESTIC_WORK_DIRECTORY }: RepositoryDependencies,
  { location, options, env, trust }: VolumeDestination,
  name: string,
  password: Secret,
): Promise<Result<ResticRepository, AppError>> {
  const { files } = host;
  const isFull = await isNearlyFull(host, dirname(workDirectory));
  const base = isFull ? `${paths.runDir}/restic` : workDirectory;
  const [temporary, trustFile] = [`${base}/tmp`, `${base}/trust.pem`];
  const created = await files.mkdir(temporary, { mode: 0o700 });
  const written = created.ok && trust !== undefined ? await files.write(trustFile, trust, { mode: 0o600 }) : created;
  if (!written.ok) return written;
  return ok({
    location: `${location}/${repositoryDirectoryName(encodeURIComponent(name))}`,
    password,
    options,
    ...(isFull && { isUncached: true }),
    env: {
      ...env,
      RESTIC_CACHE_DIR: `${workDirectory}/cache`,
      TMPDIR: temporary,
      // Go reads /etc/ssl/certs in addition to this file, whereas restic's --cacert would replace the public CAs.
      ...(trust && { SSL_CERT_FILE: trustFile }),
    },
    ...(signal && { signal }),
  });
}
