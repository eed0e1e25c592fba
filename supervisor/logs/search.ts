/** The lines that somebody asked for: the last N that match, or all from a place on, and then those that come. */
import type { AppError } from "../../lib/core/app-error.ts";
import type { Found } from "../../lib/core/found.ts";
import type { Host } from "../../lib/core/ports.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { type JournalSource, type JournalStep, placeAt } from "./argv.ts";
import { PAGE_LINES, readPage } from "./journal.ts";
import type { Mask } from "./mask.ts";
import type { JournalLine } from "./parse.ts";

export interface Search {
  readonly source: JournalSource;
  /** Is shown each line after its secrets were masked, so that no pattern can guess at them. Absent: all lines. */
  readonly matches?: ((line: JournalLine) => boolean) | undefined;
  readonly start: { readonly after: string } | { readonly last: number; readonly sinceMs?: number | undefined };
  /** For a start `after`: no more than these. */
  readonly limit?: number | undefined;
  readonly isFollowing?: boolean;
}

export interface Searching {
  readonly host: Pick<Host, "exec" | "clock">;
  /** Asked for each page that has lines: an apply may bring a secret while the journal is followed. */
  readonly mask: () => Promise<Mask>;
  readonly signal: AbortSignal;
}

const POLL_MS = 1_000;
/** Matching lets other requests in after this long. */
const TURN_MS = 10;
/** A page ends early after this long, so that heartbeats go on under the slowest pattern. */
const MATCHING_MS = 3_000;
/** The last lines are found newest first, and wait for their turn; beyond this they are read a second time. */
const HELD_CHARACTERS = 256 * 1024;

type Pages<End = void> = AsyncGenerator<Result<Found<JournalLine>, AppError>, End>;

/** Says something after each page, also one without a match. An error is the last that it says. */
export async function* searchJournal(searching: Searching, search: Search): Pages {
  const { start } = search;
  if ("after" in start) return yield* newer(searching, search, start.after);
  const rest = yield* last(searching, search, start);
  if (rest !== undefined) yield* newer(searching, { ...search, limit: rest.limit }, rest.after);
}

async function* newer(searching: Searching, search: Search, from: string): Pages {
  let after = from;
  let left = search.limit ?? Infinity;
  while (!searching.signal.aborted) {
    const page = await matchingPage(searching, search, { direction: "newer", from: after, count: left });
    if (!page.ok) return yield page;
    const { lines, matching, hasMore } = page.value;
    const found = matching.slice(0, left);
    left -= found.length;
    after = (left === 0 ? found : lines).at(-1)?.cursor ?? after;
    const isLast = left === 0 || (!hasMore && search.isFollowing !== true);
    yield ok({ lines: found, after, isLast });
    if (isLast) return;
    if (!hasMore) await searching.host.clock.sleep(POLL_MS, searching.signal);
  }
}

/** Returns from where it goes on and how far, unless all is said. */
async function* last(
  searching: Searching,
  search: Search,
  { last: wanted, sinceMs = 0 }: Extract<Search["start"], { last: number }>,
): Pages<{ readonly after: string; readonly limit?: number } | undefined> {
  const isRecent = ({ at }: JournalLine): boolean => Date.parse(at) >= sinceMs;
  const held: JournalLine[] = [];
  let [left, characters] = [wanted, 0];
  let newest: string | undefined;
  let oldest: JournalLine | undefined;
  for (let from: string | undefined; ;) {
    const page = await matchingPage(searching, search, { direction: "older", from, count: left });
    if (!page.ok) return void (yield page);
    const { lines, matching, hasMore } = page.value;
    newest ??= lines[0]?.cursor;
    from = lines.at(-1)?.cursor;
    for (const line of matching.filter(isRecent).slice(0, left)) {
      [oldest, left, characters] = [line, left - 1, characters + line.message.length];
      if (characters <= HELD_CHARACTERS) held.push(line);
    }
    if (left === 0 || !hasMore || from === undefined || !lines.every(isRecent)) break;
    yield ok({ lines: [] });
    if (searching.signal.aborted) return undefined;
  }
  if (characters > HELD_CHARACTERS && oldest?.cursor !== undefined) {
    const [after, limit] = [oldest.cursor, search.isFollowing === true ? Infinity : wanted - left - 1];
    yield ok({ lines: [oldest], after, isLast: limit === 0 });
    return limit === 0 ? undefined : { after, limit };
  }
  const after = newest ?? placeAt(sinceMs);
  yield ok({ lines: held.toReversed(), after, isLast: search.isFollowing !== true });
  return search.isFollowing === true ? { after } : undefined;
}

async function matchingPage({ host, mask, signal }: Searching, { source, matches }: Search, step: JournalStep) {
  const count = matches === undefined ? Math.min(step.count, PAGE_LINES) : PAGE_LINES;
  const page = await readPage(host, source, { ...step, count });
  if (!page.ok) return page;
  const matching: JournalLine[] = [];
  let masked: Mask | undefined;
  const beganMs = host.clock.monotonicMs();
  let turnMs = beganMs;
  for (const [at, raw] of page.value.lines.entries()) {
    masked ??= await mask();
    const line = { ...raw, message: masked(raw.message) };
    if (matches?.(line) ?? true) matching.push(line);
    if (host.clock.monotonicMs() - turnMs < TURN_MS) continue;
    await host.clock.sleep(0);
    turnMs = host.clock.monotonicMs();
    if (signal.aborted || turnMs - beganMs > MATCHING_MS) {
      return ok({ lines: page.value.lines.slice(0, at + 1), hasMore: true, matching });
    }
  }
  return ok({ ...page.value, matching });
}
