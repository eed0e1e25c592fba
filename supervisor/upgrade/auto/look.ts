/** Fetches the release index from the upgrade source, verifies it and caches it. */
import { INDEX_FILE, type KeptIndex, MAX_INDEX_BYTES, urlIn } from "../../../lib/bundle/index-model.ts";
import { newerReleases } from "../../../lib/bundle/index-select.ts";
import { openIndex } from "../../../lib/bundle/index-signature.ts";
import { type Installed, KEYRING_FILE } from "../../../lib/bundle/model.ts";
import { type AppError, fail } from "../../../lib/core/app-error.ts";
import type { Host } from "../../../lib/core/ports.ts";
import { ok, type Result } from "../../../lib/core/result.ts";
import type { State } from "../../../state/open.ts";
import { keepIndex, keptIndex } from "./records.ts";
import { readOutbound } from "../../../provision/outbound/read.ts";

const TIMEOUT_MS = 120_000;

/**
 * `error.code` is `source` if the index could not be fetched and `index` if it was rejected. In both cases the last
 * valid index stays cached.
 */
export async function lookAtSource(
  { host, state }: { readonly host: Host; readonly state: Pick<State, "meta"> },
  source: string,
  running: Installed,
): Promise<Result<KeptIndex, AppError>> {
  const url = urlIn(source, INDEX_FILE);
  const refuse = (cause: AppError) => fail("index", `${url} is refused`, { cause });
  const keyring = await host.files.readText(KEYRING_FILE);
  if (!keyring.ok) return refuse(keyring.error);
  const text = await fetchText(host, url);
  if (!text.ok) return fail("source", "the index of releases can't be had", { cause: text.error });
  // Use the time floor so that setting the clock back cannot make an expired index valid again.
  const nowMs = Math.max(host.clock.nowMs(), state.meta.timeFloorMs());
  const lastIssuedAt = keptIndex(state, source)?.issuedAt;
  const index = openIndex(text.value, { keyring: keyring.value, nowMs, lastIssuedAt });
  if (!index.ok) return refuse(index.error);
  const releases = newerReleases(index.value.releases, running);
  const cached = { ...index.value, releases, source: url, fetchedAt: new Date(host.clock.nowMs()).toISOString() };
  keepIndex(state, cached);
  return ok(cached);
}

async function fetchText(host: Host, url: string): Promise<Result<string, AppError>> {
  const outbound = await readOutbound(host);
  const response = await host.http({ url, timeoutMs: TIMEOUT_MS, maxBytes: MAX_INDEX_BYTES, ...outbound });
  if (!response.ok) return response;
  const { status, body } = response.value;
  return status === 200 ? ok(new TextDecoder().decode(body)) : fail("status", `${url} answers ${status}`);
}
