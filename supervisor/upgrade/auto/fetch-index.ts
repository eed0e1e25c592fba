/** Fetches the release index from the upgrade source, verifies it and caches it. */
import {
  RELEASE_INDEX_FILE,
  type CachedReleaseIndex,
  MAX_RELEASE_INDEX_BYTES,
  buildReleaseDownloadUrl,
  buildReleaseFileUrl,
} from "../../../lib/bundle/index-model.ts";
import { listNewerReleases } from "../../../lib/bundle/index-select.ts";
import { verifyReleaseIndex } from "../../../lib/bundle/index-signature.ts";
import { type InstalledRelease, BUNDLE_KEYRING_FILE } from "../../../lib/bundle/model.ts";
import { verifySignerChain } from "../../../lib/bundle/verify-signer.ts";
import { type AppError, fail } from "../../../lib/core/app-error.ts";
import type { Host } from "../../../lib/core/ports.ts";
import { redactUrl } from "../../../lib/core/redact-url.ts";
import { ok, type Result } from "../../../lib/core/result.ts";
import type { NodeStateStore } from "../../../state/open.ts";
import { cacheReleaseIndex, readCachedReleaseIndex } from "./records.ts";
import { readOutboundSettings } from "../../../provision/outbound/read.ts";

const TIMEOUT_MS = 120_000;

/**
 * `error.code` is `source` if the index could not be fetched and `index` if it was rejected. In both cases the last
 * valid index stays cached.
 */
export async function fetchAndCacheReleaseIndex(
  { host, state }: { readonly host: Host; readonly state: Pick<NodeStateStore, "meta"> },
  source: string,
  running: InstalledRelease,
): Promise<Result<CachedReleaseIndex, AppError>> {
  const url = buildReleaseFileUrl(source, RELEASE_INDEX_FILE);
  const refuse = (cause: AppError) => fail("index", `the release index ${url} was rejected`, { cause });
  const keyring = await host.files.readText(BUNDLE_KEYRING_FILE);
  if (!keyring.ok) return refuse(keyring.error);
  const text = await fetchText(host, buildReleaseDownloadUrl(source, RELEASE_INDEX_FILE));
  if (!text.ok) return fail("source", "failed to download the release index", { cause: text.error });
  // Use the time floor so that setting the clock back cannot make an expired index valid again.
  const nowMs = Math.max(host.clock.nowMs(), state.meta.timeFloorMs());
  const lastIssuedAt = readCachedReleaseIndex(state, source)?.issuedAt;
  const index = await verifyReleaseIndex(text.value, {
    keyring: keyring.value,
    verifyChain: (chain) => verifySignerChain(host, chain),
    nowMs,
    lastIssuedAt,
  });
  if (!index.ok) return refuse(index.error);
  const releases = listNewerReleases(index.value.releases, running);
  const cached = { ...index.value, releases, source: url, fetchedAt: new Date(host.clock.nowMs()).toISOString() };
  cacheReleaseIndex(state, cached);
  return ok(cached);
}

async function fetchText(host: Host, url: string): Promise<Result<string, AppError>> {
  const outbound = await readOutboundSettings(host);
  const response = await host.http({ url, timeoutMs: TIMEOUT_MS, maxBytes: MAX_RELEASE_INDEX_BYTES, ...outbound });
  if (!response.ok) return response;
  const { status, body } = response.value;
  return status === 200
    ? ok(new TextDecoder().decode(body))
    : fail("status", `${redactUrl(url)} responded with HTTP ${status}`);
}
