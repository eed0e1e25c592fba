/**
 * Downloads a bundle into the inbox. If a chunk list exists at `URL.pieces`, only the chunks that the node lacks are
 * fetched.
 */
import { lengthOf, type Stretch } from "../../lib/bundle/fill.ts";
import {
  LARGEST_BUNDLE_BYTES,
  MOST_PIECES_BYTES,
  type Piece,
  piecesSchema,
  sizeOfPieces,
} from "../../lib/bundle/pieces.ts";
import { readPieces } from "../../lib/bundle/read-pieces.ts";
import { formatSize } from "../../disks/describe.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { parseJson } from "../../lib/core/json.ts";
import type { HttpRequest } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { shownUrl } from "../../lib/core/shown-url.ts";
import { fetchStretch, SILENCE_MS, type Write } from "../../provision/machine/fetch-stretch.ts";
import { appendToInbox, emptyInbox, INBOX, prepareInbox } from "./inbox.ts";
import type { UpgradePorts } from "./model.ts";
import { readOutbound } from "../../provision/outbound/read.ts";

const REPORT_INTERVAL_MS = 10_000;

interface Download {
  readonly ports: UpgradePorts;
  readonly request: HttpRequest;
  readonly report: (message: string) => void;
}

/** The error code for a chunk list that does not match its bundle. */
const CHUNK_LIST_MISMATCH = "other-file";
const chunkListMismatch = () => fail(CHUNK_LIST_MISMATCH, "the list of pieces is of another file");

export async function download(
  ports: UpgradePorts,
  url: string,
  report: (message: string) => void,
): Promise<Result<void, AppError>> {
  const { host } = ports;
  // Plain HTTP is allowed because the bundle's signature is what is trusted. An https URL still gets its server
  // certificate verified.
  const pinned = url.startsWith("http:") ? { isPinned: true } : {};
  const request = {
    url,
    timeoutMs: SILENCE_MS,
    maxBytes: LARGEST_BUNDLE_BYTES,
    ...(await readOutbound(host)),
    ...pinned,
  };
  const chunkListUrl = new URL(url);
  chunkListUrl.pathname += ".pieces";
  const listed = await host.http({ ...request, url: chunkListUrl.href, maxBytes: MOST_PIECES_BYTES });
  const text = listed.ok && listed.value.status === 200 ? new TextDecoder().decode(listed.value.body) : "";
  const chunks = piecesSchema.safeParse(parseJson(text)).data;
  const job = { ports, request, report };
  const assembled = chunks === undefined ? chunkListMismatch() : await fetchMissing(job, chunks);
  if (assembled.ok || assembled.error.code !== CHUNK_LIST_MISMATCH) return assembled;
  const emptied = await emptyInbox(ports);
  const write = withProgressReports(job, "", (offset, bytes) => appendToInbox(ports, offset, bytes));
  const fetchResult = emptied.ok ? await fetchStretch(host, request, WHOLE, write) : emptied;
  return fetchResult.ok ? ok(undefined) : fetchResult;
}

async function fetchMissing(job: Download, chunks: readonly Piece[]): Promise<Result<void, AppError>> {
  const { large } = job.ports.host;
  const missing = await prepareInbox(job.ports, chunks);
  if (!missing.ok) return missing;
  const sizeBytes = sizeOfPieces(chunks);
  const write = withProgressReports(job, ` of ${formatSize(lengthOf(missing.value))}`, async (offset, bytes) =>
    offset + bytes.length <= sizeBytes ? large.writeAt(INBOX, offset, bytes) : chunkListMismatch(),
  );
  // Even if the node has every chunk, fetch the last one with the signature, because the list may be older than the
  // bundle.
  const length = sizeOfPieces(chunks.slice(-1));
  for (const range of missing.value.length > 0 ? missing.value : [{ offset: sizeBytes - length, length }]) {
    const fetchResult = await fetchStretch(job.ports.host, job.request, range, write);
    if (!fetchResult.ok) return fetchResult;
    if (fetchResult.value === "whole") break;
    if (fetchResult.value === "short") return chunkListMismatch();
  }
  const found = await readPieces(large, INBOX);
  if (!found.ok) return found;
  return found.value.join() === chunks.join() ? ok(undefined) : chunkListMismatch();
}

function withProgressReports({ ports: { host }, request, report }: Download, totalSuffix: string, write: Write): Write {
  let [fetched, reportedAtMs] = [0, -REPORT_INTERVAL_MS];
  return (offset, bytes) => {
    fetched += bytes.length;
    if (host.clock.monotonicMs() - reportedAtMs >= REPORT_INTERVAL_MS) {
      reportedAtMs = host.clock.monotonicMs();
      report(`downloading ${shownUrl(request.url)}: ${formatSize(fetched)}${totalSuffix}`);
    }
    return write(offset, bytes);
  };
}

const WHOLE: Stretch = { offset: 0, length: LARGEST_BUNDLE_BYTES };
