/** Fetches a bundle into the inbox: where `URL.pieces` lies beside it, only what the node lacks. */
import { lengthOf, type Stretch } from "../../bundle/fill.ts";
import { MOST_PIECES_BYTES, piecesSchema, sizeOfPieces } from "../../bundle/pieces.ts";
import { formatSize } from "../../disks/describe.ts";
import { type AppError, fail } from "../../kit/app-error.ts";
import { parseJson } from "../../kit/json.ts";
import { SITE_AUTHORITY } from "../../kit/paths.ts";
import type { HttpRequest } from "../../kit/ports.ts";
import { ok, type Result } from "../../kit/result.ts";
import { shownUrl } from "../../provision/secrets.ts";
import { appendToInbox, INBOX, LARGEST_BUNDLE_BYTES, prepareInbox } from "./inbox.ts";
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
  readonly write: (offset: number, bytes: Uint8Array) => Promise<Result<void, AppError>>;
}

export async function download(
  ports: UpgradePorts,
  url: string,
  report: (message: string) => void,
): Promise<Result<void, AppError>> {
  const { host, large } = ports;
  const authority = await host.files.readText(SITE_AUTHORITY);
  // Plain HTTP will do, since the signature decides; who writes https is given a verified server all the same.
  const trust = url.startsWith("http:") ? { isPinned: true } : authority.ok ? { trust: authority.value } : {};
  const request = { url, timeoutMs: SILENCE_MS, ...trust };
  const beside = new URL(url);
  beside.pathname += ".pieces";
  const listed = await host.http({ ...request, url: beside.href, maxBytes: MOST_PIECES_BYTES });
  const text = listed.ok && listed.value.status === 200 ? new TextDecoder().decode(listed.value.body) : "";
  const pieces = piecesSchema.safeParse(parseJson(text)).data;
  const missing = pieces === undefined ? ok([WHOLE]) : await prepareInbox(ports, pieces);
  if (!missing.ok) return missing;
  const of = pieces === undefined ? "" : ` of ${formatSize(lengthOf(missing.value))}`;
  let [fetched, toldAtMs] = [0, -TOLD_EVERY_MS];
  const write: Download["write"] = async (offset, bytes) => {
    fetched += bytes.length;
    if (host.clock.monotonicMs() - toldAtMs >= TOLD_EVERY_MS) {
      toldAtMs = host.clock.monotonicMs();
      report(`downloading ${shownUrl(url)}: ${formatSize(fetched)}${of}`);
    }
    if (pieces === undefined) return appendToInbox(ports, offset, bytes);
    if (offset + bytes.length <= sizeOfPieces(pieces)) return large.writeAt(INBOX, offset, bytes);
    return fail("download", `${shownUrl(url)} is longer than its list of pieces says`);
  };
  for (const stretch of missing.value) {
    const got = await fetchStretch({ ports, request, write }, stretch);
    if (!got.ok) return got;
    if (got.value === "whole") break;
  }
  return ok(undefined);
}

const WHOLE: Stretch = { offset: 0, length: LARGEST_BUNDLE_BYTES };

/** Goes on where a connection broke. `whole`: the server knows no ranges, and has sent all. */
async function fetchStretch(
  { ports: { host }, request, write }: Download,
  { offset, length }: Stretch,
): Promise<Result<"part" | "whole", AppError>> {
  let reached = offset;
  for (let fruitless = 1; ; fruitless += 1) {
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
    if ((answer.ok && answer.value.status === 206) || reached === offset + length) return ok("part");
    if (answer.ok && answer.value.status < 500) return refused(request.url, answer.value.status);
    if (reached > from) fruitless = 0;
    if (fruitless === FRUITLESS_TRIES) return answer.ok ? refused(request.url, answer.value.status) : answer;
    await host.clock.sleep(AGAIN_MS);
  }
}

const refused = (url: string, status: number) => fail("download", `${shownUrl(url)} answers ${status}`);
