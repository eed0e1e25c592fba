/**
 * Reads the index of a release directory, on this computer or on a server. cctl has no keyring, so the index only
 * proposes the steps: the operator confirms them, and each node verifies each bundle's signature.
 */
import { createHash } from "node:crypto";
import { join } from "node:path";
import type { ClusterFile } from "../../config/cluster/model.ts";
import {
  type IndexedRelease,
  MAX_RELEASE_INDEX_BYTES,
  RELEASE_INDEX_FILE,
  type ReleaseIndex,
  buildReleaseDownloadUrl,
} from "../../lib/bundle/index-model.ts";
import { parseUnverifiedReleaseIndex } from "../../lib/bundle/index-signature.ts";
import { type AppError, fail, formatErrorOnOneLine, hasErrorCode } from "../../lib/core/app-error.ts";
import { redactUrl } from "../../lib/core/redact-url.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import type { CctlContext } from "../cli/context.ts";
import { escapeControlChars } from "../output/printable.ts";
import { isUrl } from "./select-bundle.ts";

const DOWNLOAD_TIMEOUT_MS = 30_000;
const UNTRUSTED_HINT =
  "check that the certificate has the server's name, and pass -f with a cluster file that has its CA in trust.certificates";
const READ_BYTES = 4 * 1024 * 1024;

export interface ReleaseDirectory {
  readonly index: ReleaseIndex;
  /** Returns the path or URL of a file in the directory. A URL may have a token in its query, so never show it. */
  readonly locate: (file: string) => string;
}

export async function isLocalDirectory({ files }: CctlContext, path: string): Promise<boolean> {
  const stat = await files.stat(path);
  return stat.ok && stat.value?.kind === "directory";
}

/** Returns undefined if the operand is a single bundle. The index itself stands for its directory. */
export async function findReleaseDirectory(
  context: CctlContext,
  operand: string,
  cluster: ClusterFile | undefined,
): Promise<Result<ReleaseDirectory | undefined, AppError>> {
  const source = operand.replace(/^([^?]*\/)index\.json(?=$|\?)/, "$1");
  if (isUrl(source)) return URL.canParse(source) ? findOnServer(context, new URL(source), cluster) : ok(undefined);
  if (!(await isLocalDirectory(context, source))) return ok(undefined);
  const locate = (file: string): string => join(source, file);
  const text = await context.files.readText(locate(RELEASE_INDEX_FILE), { maxBytes: MAX_RELEASE_INDEX_BYTES });
  const index = text.ok ? parseUnverifiedReleaseIndex(text.value) : text;
  if (index.ok) return ok({ index: index.value, locate });
  return fail("index", `failed to read the release index of ${source}`, {
    cause: index.error,
    hint: `put the newest release's ${RELEASE_INDEX_FILE} next to the bundles, or name one bundle`,
  });
}

async function findOnServer(
  context: CctlContext,
  url: URL,
  cluster: ClusterFile | undefined,
): Promise<Result<ReleaseDirectory | undefined, AppError>> {
  if (url.pathname.endsWith(".raucb")) return ok(undefined);
  const locate = (file: string): string => buildReleaseDownloadUrl(url.href, file);
  const trust = [...new Set(cluster?.machines.flatMap(({ settings }) => settings.trust?.certificates ?? []))].join(
    "\n",
  );
  let index = await downloadIndex(context, locate(RELEASE_INDEX_FILE));
  // The file's CAs come second, because a request that names CAs does not use this computer's own.
  if (!index.ok && index.error.code === "tls" && trust !== "")
    index = await downloadIndex(context, locate(RELEASE_INDEX_FILE), trust);
  if (index.ok) return ok({ index: index.value, locate });
  const cause = index.error.code === "tls" ? { ...index.error, hint: UNTRUSTED_HINT } : index.error;
  // Without a cluster file, the nodes may trust a CA that cctl does not know.
  const failsOnNodes = cluster !== undefined && hasErrorCode(cause, "tls", "tls-expired", "tls-not-yet-valid");
  if (url.pathname.endsWith("/") || failsOnNodes)
    return fail("index", `failed to read the release index of ${redactUrl(url.href)}`, { cause });
  // A bundle's URL need not end in .raucb, and only the nodes have to reach it.
  const reason = formatErrorOnOneLine(cause);
  context.notify(escapeControlChars(`found no release index (${reason}); taking the URL for a bundle`));
  return ok(undefined);
}

async function downloadIndex(
  { http }: CctlContext,
  url: string,
  trust?: string,
): Promise<Result<ReleaseIndex, AppError>> {
  // Plain HTTP is allowed, as it is for the bundles.
  const isPinned = url.startsWith("http:");
  const response = await http({
    url,
    isPinned,
    timeoutMs: DOWNLOAD_TIMEOUT_MS,
    maxBytes: MAX_RELEASE_INDEX_BYTES,
    ...(trust && { trust }),
  });
  if (!response.ok) return response;
  const { status, body } = response.value;
  return status === 200
    ? parseUnverifiedReleaseIndex(new TextDecoder().decode(body))
    : fail("status", `${redactUrl(url)} responded with HTTP ${status}`);
}

/** Finds a missing or damaged file before the first step. Bundles on a server are left to the nodes, which download them. */
export async function checkLocalBundles(
  context: CctlContext,
  { locate }: ReleaseDirectory,
  bundles: readonly IndexedRelease[],
): Promise<Result<void, AppError>> {
  const faults: string[] = [];
  for (const [path, listedHash] of new Map(bundles.map(({ file, sha256 }) => [locate(file), sha256]))) {
    if (isUrl(path)) continue;
    const stat = await context.files.stat(path);
    if (!stat.ok) return stat;
    const hash = stat.value === null || listedHash === undefined ? ok(listedHash) : await hashFile(context, path);
    if (!hash.ok) return hash;
    if (stat.value === null) faults.push(`${path} was not found`);
    else if (hash.value !== listedHash) faults.push(`${path} does not have the index's checksum`);
  }
  if (faults.length === 0) return ok(undefined);
  return fail("bundle", "bundles that the index lists are missing or damaged; no node was changed", {
    details: faults,
    hint: "download them into the release directory",
  });
}

async function hashFile({ largeFiles }: CctlContext, path: string): Promise<Result<string, AppError>> {
  const hash = createHash("sha256");
  for (let offset = 0; ; offset += READ_BYTES) {
    const read = await largeFiles.readAt(path, offset, READ_BYTES);
    if (!read.ok) return read;
    hash.update(read.value);
    if (read.value.length < READ_BYTES) return ok(hash.digest("hex"));
  }
}
