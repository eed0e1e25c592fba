/** Updates a terminal with as few bytes as possible, because a 9600 baud line carries only 960 bytes per second. */

const BYTES_PER_SECOND = 960;
export const MORE_LINE = "more: press v to see the whole status";
/** A redraw always has the lines that identify the node, state its health and let an operator claim it. */
const ESSENTIAL_LINE = /^(Corium |(name|address|phase|health|claim code|fingerprint|claim with|keys): )/;

const LASTING_CONDITION = /^(health: |problem: |waiting: the right time)/;
const READINGS = /\d{4}-\d\d-\d\d[T ][\d:.]*|\b[\d.]+ ?(?:%|(?:[KMGT]iB|s|min|seconds?|minutes?)\b)/g;

/** A problem is not new just because a time or an amount in it has moved on. */
const withoutReadings = (line: string): string => (LASTING_CONDITION.test(line) ? line.replace(READINGS, "") : line);

function findNewLines(before: readonly string[], after: readonly string[]): readonly string[] {
  const known = new Set(before.map(withoutReadings));
  return after.filter((line) => line !== "" && !known.has(withoutReadings(line)));
}

/** Returns only the new lines, in order, for a terminal without cursor control. */
export const renderSerialChanges = (before: readonly string[], after: readonly string[]): string =>
  findNewLines(before, after)
    .map((line) => `${line}\r\n`)
    .join("");

/**
 * Repeats the status in less than a second, by leaving out its last lines. A line that was never printed is not left
 * out, because the serial line is also the node's log.
 */
export function renderSerialRedraw(before: readonly string[], after: readonly string[]): string {
  const fresh = findNewLines(before, after);
  let [kept, shown] = [after, after];
  // The terminal driver adds another carriage return to each line.
  while (renderSerialOutput(shown).length + shown.length + 1 >= BYTES_PER_SECOND) {
    const at = kept.findLastIndex((line) => !ESSENTIAL_LINE.test(line) && !fresh.includes(line));
    if (at === -1) break;
    kept = kept.toSpliced(at, 1);
    shown = kept.toSpliced(-1, 0, MORE_LINE);
  }
  return renderSerialOutput(shown);
}

export const renderSerialOutput = (lines: readonly string[]): string =>
  `\r\n${lines
    .filter((line) => line !== "")
    .map((line) => `${line}\r\n`)
    .join("")}`;

/**
 * Clears the screen and draws every line. Used for the first frame and after something else has written to the screen.
 */
export const renderFullRepaint = (lines: readonly string[]): string => `\x1b[2J\x1b[H${lines.join("\r\n")}`;

/** This is the only escape sequence that a serial line gets, because a secret must not stay in a terminal emulator. */
export const CLEAR_SCREEN_AND_SCROLLBACK = "\x1b[2J\x1b[3J\x1b[H";

/** Overwrites the rows that differ and clears each to its end (ECMA-48 CUP and EL, as on a VT100). */
export function renderChangedRows(before: readonly string[], after: readonly string[]): string {
  if (before.length !== after.length) return renderFullRepaint(after);
  return after
    .map((line, row) => (line === before[row] ? "" : `\x1b[${row + 1};1H${line}${line.length < 80 ? "\x1b[K" : ""}`))
    .join("");
}
