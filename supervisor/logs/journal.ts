/** The journal, page by page: however much is asked for, a few MiB of it are in memory. */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { isSameLine, type JournalSource, type JournalStep, journalArgv } from "./argv.ts";
import { inheritLevels, type JournalLine, parseJournal } from "./parse.ts";

export const PAGE_LINES = 1_000;
const PAGE_BYTES = 2 * 1024 * 1024;
const PAGE_MS = 20_000;

export interface JournalPage {
  /** In the direction that was asked for, without the line that it began at. */
  readonly lines: readonly JournalLine[];
  readonly hasMore: boolean;
}

/** `error.code`: `no-boot`, `journal`. */
export async function readPage(
  host: Pick<Host, "exec">,
  source: JournalSource,
  step: JournalStep,
): Promise<Result<JournalPage, AppError>> {
  const page = await readLines(host, source, step);
  if (!page.ok) return page;
  const inOrder = (lines: readonly JournalLine[]) => (step.direction === "older" ? lines.toReversed() : lines);
  const lines = inOrder(page.value.lines);
  const own = inheritLevels(lines);
  const from = lines[0]?.cursor;
  if (own.isComplete || from === undefined) return ok({ ...page.value, lines: inOrder(own.lines) });
  // A message of several lines began before this page. Its first line is looked for one page back.
  const older = await readLines(host, source, { direction: "older", from, count: PAGE_LINES });
  const before = older.ok ? older.value.lines.toReversed() : [];
  return ok({ ...page.value, lines: inOrder(inheritLevels([...before, ...lines]).lines.slice(before.length)) });
}

async function readLines(
  host: Pick<Host, "exec">,
  source: JournalSource,
  step: JournalStep,
): Promise<Result<JournalPage, AppError>> {
  const whole = await ask(host, source, step, ["--all"]);
  // One line fills a page. Without `--all` journalctl leaves out what has more than 4 KiB.
  const isStuck = whole.ok && whole.value.hasMore && whole.value.lines.length === 0;
  return isStuck ? ask(host, source, { ...step, count: 1 }, []) : whole;
}

async function ask(
  host: Pick<Host, "exec">,
  source: JournalSource,
  step: JournalStep,
  more: readonly string[],
): Promise<Result<JournalPage, AppError>> {
  const { from = "" } = step;
  const count = step.count + (from === "" || from.startsWith("@") ? 0 : 1);
  const argv = [...journalArgv(source, { ...step, count }), ...more];
  const ran = await host.exec({ argv, timeoutMs: PAGE_MS, maxOutputBytes: PAGE_BYTES });
  if (ran.exitCode !== 0) {
    if (source.boot !== undefined && source.boot < 0 && /\bboot\b/i.test(ran.stderr)) {
      return fail("no-boot", "the journal has nothing of that boot", {
        hint: "a node keeps its journal from its first boot from a disk on, and drops the oldest when it is full",
      });
    }
    const why = ran.timedOut ? `no answer in ${PAGE_MS / 1000} s` : (ran.failure ?? ran.stderr.trim().slice(0, 200));
    return fail("journal", `the journal can't be read (${why})`);
  }
  const read = parseJournal(ran.stdout);
  const lines = read.filter(({ cursor }) => cursor === undefined || !isSameLine(cursor, from));
  return ok({ lines, hasMore: ran.truncated || read.length >= count });
}
