/**
 * Reads the index of a release directory, on this computer or on a server. cctl has no keyring, so the index only
 * proposes the steps: the operator confirms them, and each node verifies each bundle's signature.
 */
import { join } from "node:path";
import {
  MAX_RELEASE_INDEX_BYTES,
  RELEASE_INDEX_FILE,
  type ReleaseIndex,
  buildReleaseDownloadUrl,
} from "../../lib/bundle/index-model.ts";
import { parseUnverifiedReleaseIndex } from "../../lib/bundle/index-signature.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { redactUrl } from "../../lib/core/redact-url.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import type { CctlContext } from "../cli/context.ts";
import { escapeControlChars } from "../output/printable.ts";
import { isUrl } from "./select-bundle.ts";

const DOWNLOAD_TIMEOUT_MS = 30_000;

export interface ReleaseDirectory {
  readonly index: ReleaseIndex;
  /** Returns the path or URL of a file in the directory. A URL may have a token in its query, so never show it. */
  readonly locate: (file: string) => string;
}

export async function isLocalDirectory({ files }: CctlContext, path: string): Promise<boolean> {
  const stat = await files.stat(path);
  return stat.ok && stat.value?.kind === "directory";
}

/** Returns undefined if `source` is a single bundle. */
export async function findReleaseDirectory(
  context: CctlContext,
  source: string,
): Promise<Result<ReleaseDirectory | undefined, AppError>> {
  if (isUrl(source)) return URL.canParse(source) ? findOnServer(context, new URL(source)) : ok(undefined);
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

async function findOnServer(context: CctlContext, url: URL): Promise<Result<ReleaseDirectory | undefined, AppError>> {
  if (url.pathname.endsWith(".raucb")) return ok(undefined);
  const locate = (file: string): string => buildReleaseDownloadUrl(url.href, file);
  const index = await downloadIndex(context, locate(RELEASE_INDEX_FILE));
  if (index.ok) return ok({ index: index.value, locate });
  if (url.pathname.endsWith("/"))
    return fail("index", `failed to read the release index of ${redactUrl(url.href)}`, { cause: index.error });
  // A bundle's URL need not end in .raucb, and only the nodes have to reach it.
  context.notify(escapeControlChars(`found no release index (${index.error.message}); taking the URL for a bundle`));
  return ok(undefined);
}

async function downloadIndex({ http }: CctlContext, url: string): Promise<Result<ReleaseIndex, AppError>> {
  // Plain HTTP is allowed, as it is for the bundles.
  const isPinned = url.startsWith("http:");
  const response = await http({ url, isPinned, timeoutMs: DOWNLOAD_TIMEOUT_MS, maxBytes: MAX_RELEASE_INDEX_BYTES });
  if (!response.ok) return response;
  const { status, body } = response.value;
  return status === 200
    ? parseUnverifiedReleaseIndex(new TextDecoder().decode(body))
    : fail("status", `${redactUrl(url)} responded with HTTP ${status}`);
}
