/** Updates a terminal with as few bytes as possible, because a 9600 baud line carries only 960 bytes per second. */

/**
 * Returns only the new lines, in order, for a terminal without cursor control. `renderSerialOutput` repeats every line.
 */
export function renderSerialChanges(before: readonly string[], after: readonly string[]): string {
  const known = new Set(before);
  const fresh = after.filter((line) => line !== "" && !known.has(line));
  return fresh.map((line) => `${line}\r\n`).join("");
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
