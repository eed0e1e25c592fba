/** Fetches a bundle into the inbox: where `URL.pieces` lies beside it, only what the node lacks. */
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

const TOLD_EVERY_MS = 10_000;

interface Download {
  readonly ports: UpgradePorts;
  readonly request: HttpRequest;
  readonly report: (message: string) => void;
}

/** The code of a list of pieces that is not of the file beside it. */
const OTHER_FILE = "other-file";
const otherFile = () => fail(OTHER_FILE, "the list of pieces is of another file");

export async function download(
  ports: UpgradePorts,
  url: string,
  report: (message: string) => void,
): Promise<Result<void, AppError>> {
  const { host } = ports;
  // Plain HTTP will do, since the signature decides; who writes https is given a verified server all the same.
  const pinned = url.startsWith("http:") ? { isPinned: true } : {};
  const request = {
    url,
    timeoutMs: SILENCE_MS,
    maxBytes: LARGEST_BUNDLE_BYTES,
    ...(await readOutbound(host)),
    ...pinned,
  };
  const beside = new URL(url);
  beside.pathname += ".pieces";
  const listed = await host.http({ ...request, url: beside.href, maxBytes: MOST_PIECES_BYTES });
  const text = listed.ok && listed.value.status === 200 ? new TextDecoder().decode(listed.value.body) : "";
  const pieces = piecesSchema.safeParse(parseJson(text)).data;
  const job = { ports, request, report };
  const joined = pieces === undefined ? otherFile() : await fetchMissing(job, pieces);
  if (joined.ok || joined.error.code !== OTHER_FILE) return joined;
  const emptied = await emptyInbox(ports);
  const write = telling(job, "", (offset, bytes) => appendToInbox(ports, offset, bytes));
  const got = emptied.ok ? await fetchStretch(host, request, WHOLE, write) : emptied;
  return got.ok ? ok(undefined) : got;
}

async function fetchMissing(job: Download, pieces: readonly Piece[]): Promise<Result<void, AppError>> {
  const { large } = job.ports.host;
  const missing = await prepareInbox(job.ports, pieces);
  if (!missing.ok) return missing;
  const sizeBytes = sizeOfPieces(pieces);
  const write = telling(job, ` of ${formatSize(lengthOf(missing.value))}`, async (offset, bytes) =>
    offset + bytes.length <= sizeBytes ? large.writeAt(INBOX, offset, bytes) : otherFile(),
  );
  // Where the node has it all, the server is still asked for the signature: the list may be older than its file.
  const length = sizeOfPieces(pieces.slice(-1));
  for (const stretch of missing.value.length > 0 ? missing.value : [{ offset: sizeBytes - length, length }]) {
    const got = await fetchStretch(job.ports.host, job.request, stretch, write);
    if (!got.ok) return got;
    if (got.value === "whole") break;
    if (got.value === "short") return otherFile();
  }
  const found = await readPieces(large, INBOX);
  if (!found.ok) return found;
  return found.value.join() === pieces.join() ? ok(undefined) : otherFile();
}

function telling({ ports: { host }, request, report }: Download, of: string, write: Write): Write {
  let [fetched, toldAtMs] = [0, -TOLD_EVERY_MS];
  return (offset, bytes) => {
    fetched += bytes.length;
    if (host.clock.monotonicMs() - toldAtMs >= TOLD_EVERY_MS) {
      toldAtMs = host.clock.monotonicMs();
      report(`downloading ${shownUrl(request.url)}: ${formatSize(fetched)}${of}`);
    }
    return write(offset, bytes);
  };
}

const WHOLE: Stretch = { offset: 0, length: LARGEST_BUNDLE_BYTES };
