/** Downloads files that are too large for memory, and resumes after a broken connection. */
import type { BundleByteRange } from "../../lib/bundle/assemble.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Host, HttpRequest } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { redactUrl } from "../../lib/core/redact-url.ts";

/** A request fails if the server sends nothing for this long. */
export const DOWNLOAD_IDLE_TIMEOUT_MS = 60_000;
/** The download fails after this many consecutive attempts that receive no data. */
const MAX_ATTEMPTS_WITHOUT_PROGRESS = 5;
const RETRY_DELAY_MS = 10_000;

/** With a rate limit, each request asks for this many seconds of data. */
const LIMITED_REQUEST_SECONDS = 2;
/** Each request costs a TLS handshake of several kilobytes. */
const MIN_REQUEST_BYTES = 64 * 1024;

export type WriteAtOffset = (offset: number, bytes: Uint8Array) => Promise<Result<void, AppError>>;

/**
 * Downloads a byte range, resuming after broken connections. Returns `part` when the range is complete, `whole` if the
 * server ignored the range and sent the entire file, and `short` if the file ends before the range does.
 *
 * Reading slowly does not keep a rate limit by itself, because the socket and the HTTP client buffer several megabytes.
 * A limited download therefore also requests a small part at a time.
 */
export async function downloadByteRange(
  host: Pick<Host, "http" | "clock">,
  request: HttpRequest,
  { offset, length }: BundleByteRange,
  write: WriteAtOffset,
  maxBytesPerSecond = Infinity,
): Promise<Result<"part" | "whole" | "short", AppError>> {
  const maxRequestBytes = Math.max(MIN_REQUEST_BYTES, Math.ceil(maxBytesPerSecond * LIMITED_REQUEST_SECONDS));
  let dueMs = host.clock.monotonicMs();
  const pace = async (byteCount: number): Promise<void> => {
    const nowMs = host.clock.monotonicMs();
    // After a stall, the download may catch up by one request at most, so that it does not flood the line.
    dueMs = Math.max(dueMs, nowMs - LIMITED_REQUEST_SECONDS * 1000) + (byteCount / maxBytesPerSecond) * 1000;
    if (dueMs > nowMs) await host.clock.sleep(dueMs - nowMs);
  };
  for (let [reached, attemptsWithoutProgress] = [offset, 0]; ;) {
    const from = reached;
    let written: Result<void, AppError> = ok(undefined);
    const response = await host.http({
      ...request,
      range: { offset: from, length: Math.min(offset + length - from, maxRequestBytes) },
      async take(bytes, { status, before }) {
        const position = (status === 206 ? from : 0) + before;
        written = await write(position, bytes);
        if (status === 206) reached = position + bytes.length;
        await pace(bytes.length);
        return written.ok;
      },
    });
    if (!written.ok) return written;
    if (response.ok && response.value.status === 200) return ok("whole");
    if (reached >= offset + length) return ok("part");
    if (response.ok && response.value.status === 416) return ok("short");
    // A server may send fewer bytes than were requested.
    if (response.ok && reached > from) continue;
    if (response.ok && response.value.status < 500) return statusError(request.url, response.value.status);
    attemptsWithoutProgress = reached > from ? 0 : attemptsWithoutProgress + 1;
    if (attemptsWithoutProgress === MAX_ATTEMPTS_WITHOUT_PROGRESS)
      return response.ok ? statusError(request.url, response.value.status) : response;
    await host.clock.sleep(RETRY_DELAY_MS);
  }
}

const statusError = (url: string, status: number) =>
  fail("download", `failed to download ${redactUrl(url)}: HTTP status ${status}`);
