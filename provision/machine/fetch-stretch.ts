/** Downloads what does not fit into memory, over a connection that may break. */
import type { Stretch } from "../../lib/bundle/fill.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Host, HttpRequest } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { shownUrl } from "../../lib/core/shown-url.ts";

/** A server that sends nothing for so long is given up. */
export const SILENCE_MS = 60_000;
/** So many tries in a row that bring no byte end the download. */
const FRUITLESS_TRIES = 5;
const AGAIN_MS = 10_000;

export type Write = (offset: number, bytes: Uint8Array) => Promise<Result<void, AppError>>;

/** Goes on where a connection broke. `whole`: the server knows no ranges, and has sent all. `short`: its file ends earlier. */
export async function fetchStretch(
  host: Pick<Host, "http" | "clock">,
  request: HttpRequest,
  { offset, length }: Stretch,
  write: Write,
): Promise<Result<"part" | "whole" | "short", AppError>> {
  for (let [reached, fruitless] = [offset, 0]; ;) {
    const from = reached;
    let written: Result<void, AppError> = ok(undefined);
    const answer = await host.http({
      ...request,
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
