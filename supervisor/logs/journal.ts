/** Reads the journal in pages, so that only a few MiB are in memory however much is requested. */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { isSameJournalEntry, type JournalSelector, type JournalPageRequest, buildJournalctlArgv } from "./argv.ts";
import { inheritMultilineLevels, type JournalLine, parseJournal } from "./parse.ts";

export const JOURNAL_PAGE_LINES = 1_000;
const PAGE_BYTES = 2 * 1024 * 1024;
const PAGE_TIMEOUT_MS = 20_000;

export interface JournalPage {
  /** The lines in the requested direction, excluding the line at the starting cursor. */
  readonly lines: readonly JournalLine[];
  readonly hasMore: boolean;
}

/** Reads one page of the journal. Fails with the code `no-boot` or `journal`. */
export async function readJournalPage(
  host: Pick<Host, "exec">,
  source: JournalSelector,
  step: JournalPageRequest,
): Promise<Result<JournalPage, AppError>> {
  const page = await readLines(host, source, step);
  if (!page.ok) return page;
  const inOrder = (lines: readonly JournalLine[]) => (step.direction === "older" ? lines.toReversed() : lines);
  const lines = inOrder(page.value.lines);
  const leveled = inheritMultilineLevels(lines);
  const from = lines[0]?.cursor;
  if (leveled.isComplete || from === undefined) return ok({ ...page.value, lines: inOrder(leveled.lines) });
  // A multi-line message started before this page, so search the previous page for its first line.
  const older = await readLines(host, source, { direction: "older", from, count: JOURNAL_PAGE_LINES });
  const before = older.ok ? older.value.lines.toReversed() : [];
  return ok({
    ...page.value,
    lines: inOrder(inheritMultilineLevels([...before, ...lines]).lines.slice(before.length)),
  });
}

async function readLines(
  host: Pick<Host, "exec">,
  source: JournalSelector,
  step: JournalPageRequest,
): Promise<Result<JournalPage, AppError>> {
  const untruncated = await runJournalctl(host, source, step, ["--all"]);
  // If a single line exceeds the page size, retry without `--all`, which makes journalctl omit fields over 4 KiB.
  const isStuck = untruncated.ok && untruncated.value.hasMore && untruncated.value.lines.length === 0;
  return isStuck ? runJournalctl(host, source, { ...step, count: 1 }, []) : untruncated;
}

async function runJournalctl(
  host: Pick<Host, "exec">,
  source: JournalSelector,
  step: JournalPageRequest,
  extraArgs: readonly string[],
): Promise<Result<JournalPage, AppError>> {
  const { from = "" } = step;
  const count = step.count + (from === "" || from.startsWith("@") ? 0 : 1);
  const argv = [...buildJournalctlArgv(source, { ...step, count }), ...extraArgs];
  const result = await host.exec({ argv, timeoutMs: PAGE_TIMEOUT_MS, maxOutputBytes: PAGE_BYTES });
  if (result.exitCode !== 0) {
    if (source.boot !== undefined && source.boot < 0 && /\bboot\b/i.test(result.stderr)) {
      return fail("no-boot", "the journal has no entries for the requested boot", {
        hint: "the journal starts at the node's first boot from disk, and the oldest entries are dropped when it is full",
      });
    }
    const reason = result.timedOut
      ? `timed out after ${PAGE_TIMEOUT_MS / 1000} s`
      : (result.failure ?? result.stderr.trim().slice(0, 200));
    return fail("journal", `failed to read the journal: ${reason}`);
  }
  const parsedLines = parseJournal(result.stdout);
  const lines = parsedLines.filter(({ cursor }) => cursor === undefined || !isSameJournalEntry(cursor, from));
  return ok({ lines, hasMore: result.truncated || parsedLines.length >= count });
}
