/** Opens the directory or the part of a bucket that holds a cluster's repositories and their password files. */
import type { Document } from "../../config/document.ts";
import { collectStream, limitStreamSize, streamFromChunks } from "../../lib/archive/stream.ts";
import { type AppError, appError, fail } from "../../lib/core/app-error.ts";
import { type ByteStream, streamErrorToResult } from "../../lib/core/byte-stream.ts";
import type { Host, ProxySettings } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { resolveS3Region } from "../../lib/core/s3-region.ts";
import { sha256Of } from "../../lib/core/sha256.ts";
import type { ResticRepository } from "../../restic/model.ts";
import { listBackupDirectory, resolveBucketSettings } from "../backup/destinations.ts";
import { REMOTE_BACKUP_REQUEST_TIMEOUT_MS as TIMEOUT_MS } from "../backup/model.ts";
import { checkNotArchived } from "./archive-probe.ts";
import { type RepositoryDependencies, VOLUMES_NOT_SCHEDULED } from "./model.ts";

/** File names are relative to `location`. */
export interface VolumeDestination extends Pick<ResticRepository, "location" | "options" | "env"> {
  /** PEM certificates to trust in addition to the system's. */
  readonly trust?: string;
  /** Lists the files whose names start with the prefix. */
  list(prefix: string): Promise<Result<readonly string[], AppError>>;
  read(name: string): Promise<Result<Uint8Array, AppError>>;
  /** Fails if a sample of the files below this directory shows that a lifecycle rule has archived some. */
  checkNotArchived?(directory: string): Promise<Result<void, AppError>>;
  /** Writes a small file completely or not at all. */
  write(name: string, content: Uint8Array): Promise<Result<void, AppError>>;
}

const MAX_FILE_BYTES = 64 * 1024;

function readSmallFile(name: string, chunks: ByteStream): Promise<Result<Uint8Array, AppError>> {
  const tooLarge = appError("too-large", `${name} is too large to be a password file`);
  return collectStream(limitStreamSize(chunks, MAX_FILE_BYTES, tooLarge)).then(ok, streamErrorToResult);
}

/** Returns the destination in restic's notation, or undefined if the document does not back up volumes. */
export function volumeDestinationLocation({ backup, cluster }: Document): string | undefined {
  if (backup?.volumes === undefined) return undefined;
  const { s3, volumes } = backup;
  if (volumes.path !== undefined) return `${volumes.path}/volumes/${cluster.name}`;
  return s3 && `s3:${new URL(s3.endpoint).origin}/${s3.bucket}/${bucketDirectory(s3.folder, cluster.name)}`;
}

const bucketDirectory = (folder: string | undefined, cluster: string): string =>
  `${folder === undefined ? "" : `${folder}/`}volumes/${cluster}`;

export async function openVolumeDestination(
  ports: RepositoryDependencies,
  document: Document,
): Promise<Result<VolumeDestination, AppError>> {
  const location = volumeDestinationLocation(document);
  if (location === undefined) return VOLUMES_NOT_SCHEDULED;
  const s3 = document.backup?.s3;
  if (s3 === undefined || location.startsWith("/")) return ok(openDirectory(ports, document, location));
  const settings = await resolveBucketSettings(ports, document, s3);
  if (!settings.ok) return settings;
  const { secretAccessKey, proxy, trust } = settings.value;
  const proxyEnv = proxy === undefined ? ok({}) : await readProxyEnvironment(ports.host, proxy);
  if (!proxyEnv.ok) return proxyEnv;
  const [bucket, base] = [ports.openBucket(settings.value), `${bucketDirectory(s3.folder, document.cluster.name)}/`];
  return ok({
    location,
    options: [
      `s3.region=${resolveS3Region(s3)}`,
      `s3.bucket-lookup=${s3.addressingStyle === "virtual" ? "dns" : "path"}`,
    ],
    env: { AWS_ACCESS_KEY_ID: s3.accessKeyId, AWS_SECRET_ACCESS_KEY: secretAccessKey, ...proxyEnv.value },
    ...(trust && { trust }),
    async list(prefix) {
      const listed = await bucket.list(base + prefix, TIMEOUT_MS);
      return listed.ok ? ok(listed.value.map(({ key }) => key.slice(base.length))) : listed;
    },
    checkNotArchived: (directory) => checkNotArchived(bucket, `${base}${directory}/`, ports.host.random),
    read: (name) => readSmallFile(name, bucket.get(base + name, TIMEOUT_MS)),
    write: (name, content) =>
      bucket.put(
        base + name,
        { sizeBytes: content.length, sha256: sha256Of(content), read: () => streamFromChunks(content) },
        TIMEOUT_MS,
      ),
  });
}

function openDirectory(ports: RepositoryDependencies, document: Document, location: string): VolumeDestination {
  const { files } = ports.host;
  return {
    location,
    options: [],
    env: {},
    async list(prefix) {
      const parent = prefix.slice(0, prefix.lastIndexOf("/") + 1);
      const listed = await listBackupDirectory(ports, document, `${location}/${parent}`.slice(0, -1));
      if (listed.ok) return ok(listed.value.map((name) => parent + name).filter((name) => name.startsWith(prefix)));
      const hint = "check that backup.volumes.path is a directory on a mounted data disk";
      return fail(listed.error.code, listed.error.message, { hint });
    },
    read: (name) => readSmallFile(name, files.readChunks(`${location}/${name}`)),
    write: (name, content) => files.write(`${location}/${name}`, content, { mode: 0o600 }),
  };
}

/** The machine's own networks bypass the proxy, as they do for Corium's and k0s's requests. */
async function readProxyEnvironment(
  host: Host,
  { http, https, exceptions }: ProxySettings,
): Promise<Result<ResticRepository["env"], AppError>> {
  const { exitCode, stdout } = await host.exec({ argv: ["ip", "-brief", "address"] });
  if (exitCode !== 0) return fail("network", "failed to list the local networks, which bypass the proxy");
  const networks = stdout.split(/\s+/).filter((word) => word.includes("/"));
  return ok({
    ...(http && { HTTP_PROXY: http }),
    ...(https && { HTTPS_PROXY: https }),
    NO_PROXY: [...exceptions, ...networks].join(","),
  });
}
