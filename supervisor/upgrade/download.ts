/** Fetches a bundle into the inbox: where `URL.pieces` lies beside it, only what the node lacks. */
import { lengthOf, type Stretch } from "../../bundle/fill.ts";
import { MOST_PIECES_BYTES, type Piece, piecesSchema, sizeOfPieces } from "../../bundle/pieces.ts";
import { readPieces } from "../../bundle/read-pieces.ts";
import { formatSize } from "../../disks/describe.ts";
import { type AppError, fail } from "../../kit/app-error.ts";
import { parseJson } from "../../kit/json.ts";
import { SITE_AUTHORITY } from "../../kit/paths.ts";
import type { HttpRequest } from "../../kit/ports.ts";
import { ok, type Result } from "../../kit/result.ts";
import { shownUrl } from "../../provision/secrets.ts";
import { appendToInbox, emptyInbox, INBOX, LARGEST_BUNDLE_BYTES, prepareInbox } from "./inbox.ts";
import type { UpgradePorts } from "./model.ts";

/** A server that sends nothing for so long is given up. */
const SILENCE_MS = 60_000;
/** So many tries in a row that bring no byte end the download. */
const FRUITLESS_TRIES = 5;
const AGAIN_MS = 10_000;
const TOLD_EVERY_MS = 10_000;

interface Download {
  readonly ports: UpgradePorts;
  readonly request: Omit<HttpRequest, "maxBytes">;
  readonly report: (message: string) => void;
}

type Write = (offset: number, bytes: Uint8Array) => Promise<Result<void, AppError>>;

/** The code of a list of pieces that is not of the file beside it. */
const OTHER_FILE = "other-file";
const otherFile = () => fail(OTHER_FILE, "the list of pieces is of another file");

export async function download(
  ports: UpgradePorts,
  url: string,
  report: (message: string) => void,
): Promise<Result<void, AppError>> {
  const { host } = ports;
  const authority = await host.files.readText(SITE_AUTHORITY);
  // Plain HTTP will do, since the signature decides; who writes https is given a verified server all the same.
  const trust = url.startsWith("http:") ? { isPinned: true } : authority.ok ? { trust: authority.value } : {};
  const request = { url, timeoutMs: SILENCE_MS, ...trust };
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
  const got = emptied.ok ? await fetchStretch(job, WHOLE, write) : emptied;
  return got.ok ? ok(undefined) : got;
}

async function fetchMissing(job: Download, pieces: readonly Piece[]): Promise<Result<void, AppError>> {
  const { large } = job.ports;
  const missing = await prepareInbox(job.ports, pieces);
  if (!missing.ok) return missing;
  const sizeBytes = sizeOfPieces(pieces);
  const write = telling(job, ` of ${formatSize(lengthOf(missing.value))}`, async (offset, bytes) =>
    offset + bytes.length <= sizeBytes ? large.writeAt(INBOX, offset, bytes) : otherFile(),
  );
  // Where the node has it all, the server is still asked for the signature: the list may be older than its file.
  const length = sizeOfPieces(pieces.slice(-1));
  for (const stretch of missing.value.length > 0 ? missing.value : [{ offset: sizeBytes - length, length }]) {
    const got = await fetchStretch(job, stretch, write);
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

/** Goes on where a connection broke. `whole`: the server knows no ranges, and has sent all. `short`: its file ends earlier. */
async function fetchStretch(
  { ports: { host }, request }: Download,
  { offset, length }: Stretch,
  write: Write,
): Promise<Result<"part" | "whole" | "short", AppError>> {
  for (let [reached, fruitless] = [offset, 0]; ;) {
    const from = reached;
    let written: Result<void, AppError> = ok(undefined);
    const answer = await host.http({
      ...request,
      maxBytes: LARGEST_BUNDLE_BYTES,
      range: { offset: from, length: offset + length - from },
      async take(bytes, { status, before }) {
        const at = (status === 206 ? from : 0) + before;
        written = await write(at, bytes);
        if (status === 206) reached = at + bytes.length;
        return written.ok;
      },
    });
    if (!written.ok) return written;
    if (answer.ok && answer.value.status === 200) return ok("whole");
    if (reached >= offset + length) return ok("part");
    if (answer.ok && answer.value.status === 416) return ok("short");
    // A server may give less than it was asked for.
    if (answer.ok && reached > from) continue;
    if (answer.ok && answer.value.status < 500) return refused(request.url, answer.value.status);
    fruitless = reached > from ? 0 : fruitless + 1;
    if (fruitless === FRUITLESS_TRIES) return answer.ok ? refused(request.url, answer.value.status) : answer;
    await host.clock.sleep(AGAIN_MS);
  }
}

const refused = (url: string, status: number) => fail("download", `${shownUrl(url)} answers ${status}`);
