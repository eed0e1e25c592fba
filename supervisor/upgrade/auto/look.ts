/** A look at the source: its index is fetched, checked and kept. */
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

/** `error.code` is `source` when no index came, and `index` when it is refused; the last good one stays kept then. */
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
  // A clock that went back must not revive an index that has ended.
  const nowMs = Math.max(host.clock.nowMs(), state.meta.timeFloorMs());
  const lastIssuedAt = keptIndex(state, source)?.issuedAt;
  const index = openIndex(text.value, { keyring: keyring.value, nowMs, lastIssuedAt });
  if (!index.ok) return refuse(index.error);
  const releases = newerReleases(index.value.releases, running);
  const kept = { ...index.value, releases, source: url, fetchedAt: new Date(host.clock.nowMs()).toISOString() };
  keepIndex(state, kept);
  return ok(kept);
}

async function fetchText(host: Host, url: string): Promise<Result<string, AppError>> {
  const outbound = await readOutbound(host);
  const answer = await host.http({ url, timeoutMs: TIMEOUT_MS, maxBytes: MAX_INDEX_BYTES, ...outbound });
  if (!answer.ok) return answer;
  const { status, body } = answer.value;
  return status === 200 ? ok(new TextDecoder().decode(body)) : fail("status", `${url} answers ${status}`);
}
