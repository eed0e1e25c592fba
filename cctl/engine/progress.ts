/** Prints what each machine is doing, one line for each change, so that the output also suits logs and serial lines. */
import type { CctlContext } from "../cli/context.ts";
import { escapeControlChars } from "../output/printable.ts";

export type ReportProgress = (name: string, activity: string) => void;

/** A message that differs from the previous one only in its numbers, such as a countdown, is printed this often. */
const REPEAT_AFTER_MS = 30_000;

export function createProgressReporter(
  { io, clock }: CctlContext,
  names: readonly string[],
  print = io.err,
): ReportProgress {
  const startedAtMs = clock.monotonicMs();
  const width = Math.max(...names.map(({ length }) => length));
  const printed = new Map<string, { readonly activity: string; readonly atMs: number }>();
  const withoutCounters = (text: string): string => text.replaceAll(/\b\d+(?: ?%|[hms](?:\d+[ms])*\b)/g, "");
  return (name, activity) => {
    const [last, atMs] = [printed.get(name), clock.monotonicMs()];
    if (last?.activity === activity) return;
    const isSimilar = last !== undefined && withoutCounters(last.activity) === withoutCounters(activity);
    if (isSimilar && atMs - last.atMs < REPEAT_AFTER_MS) return;
    printed.set(name, { activity, atMs });
    const elapsed = `${Math.round((atMs - startedAtMs) / 1000)}s`;
    print(`${elapsed.padStart(5)}  ${name.padEnd(width)}  ${escapeControlChars(activity)}\n`);
  };
}

export const formatLines = (lines: readonly string[]): string =>
  lines.map((line) => `${escapeControlChars(line)}\n`).join("");

/** Prints a line of progress after the plan: on standard output, unless that is reserved for JSON or YAML. */
export const printProgress = ({ io, output }: CctlContext, line: string): void =>
  (output === "text" ? io.out : io.err)(formatLines([line]));
