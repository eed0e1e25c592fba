/**
 * Parses and escapes a unit file's command line as systemd reads it: quotes and backslashes first, then `%` specifiers,
 * then `$` variables.
 */

const ESCAPES: Readonly<Record<string, string>> = {
  a: "\u0007",
  b: "\b",
  f: "\f",
  n: "\n",
  r: "\r",
  t: "\t",
  v: "\v",
  s: " ",
  "\\": "\\",
  '"': '"',
  "'": "'",
};
const NUMERIC_ESCAPE = /^(?:x([\dA-Fa-f]{2})|u([\dA-Fa-f]{4})|U([\dA-Fa-f]{8})|([0-7]{3}))/;

/**
 * Converts text to a string with one character for each UTF-8 byte, because escapes work on bytes: `\xc3\xa4` is a
 * single letter.
 */
const toBytes = (text: string): string => Buffer.from(text, "utf8").toString("latin1");
const fromBytes = (bytes: string): string => Buffer.from(bytes, "latin1").toString("utf8");

/**
 * Matches the first ExecStart= line of a unit. It avoids `.` and `$`, which treat U+2028 as a line end although systemd
 * does not.
 */
export const EXEC_START_PATTERN = /(?<=^|\n)ExecStart=([^\r\n]+)/;

/** Decodes the escape after a backslash and returns its value and length. An unknown escape stays as it is. */
function readEscape(rest: string): readonly [value: string, length: number] {
  const [whole = "", byte, short, long, octal] = NUMERIC_ESCAPE.exec(rest) ?? [];
  const point = short ?? long;
  if (point !== undefined) return [toBytes(String.fromCodePoint(Number.parseInt(point, 16))), whole.length];
  if (byte !== undefined) return [String.fromCharCode(Number.parseInt(byte, 16)), whole.length];
  if (octal !== undefined) return [String.fromCharCode(Number.parseInt(octal, 8) & 0xff), whole.length];
  const known = ESCAPES[rest.charAt(0)];
  return known === undefined ? ["\\", 0] : [known, 1];
}

function splitWords(line: string): readonly string[] {
  const words: string[] = [];
  const text = toBytes(line);
  let word: string | undefined;
  let quote = "";
  for (let at = 0; at < text.length; at += 1) {
    const character = text.charAt(at);
    if (character === "\\") {
      const [value, length] = readEscape(text.slice(at + 1, at + 10));
      word = (word ?? "") + value;
      at += length;
    } else if (quote === "" ? character === '"' || character === "'" : character === quote) {
      quote = quote === "" ? character : "";
      word ??= "";
    } else if (quote === "" && /[ \t\r\n]/.test(character)) {
      if (word !== undefined) words.push(word);
      word = undefined;
    } else word = (word ?? "") + character;
  }
  if (word !== undefined) words.push(word);
  return words.map(fromBytes);
}

/**
 * Matches a word in which systemd would substitute a value unknown here: `%h` or `${HOME}` anywhere, or `$HOME` as a
 * whole word.
 */
const HAS_SUBSTITUTION = /^(?:[^%]|%%|%(?![A-Za-z%]))*%[A-Za-z]|^\$[^{$]|^(?:[^$]|\$\$|\$(?![{$]))*\$\{/s;

/**
 * Splits a unit's command line into the arguments that the program receives. Returns undefined if systemd would
 * substitute a specifier or variable.
 */
export function parseSystemdCommandLine(line: string): readonly string[] | undefined {
  const words = splitWords(line);
  if (words.some((word) => HAS_SUBSTITUTION.test(word))) return undefined;
  return words.map((word) => word.replaceAll("%%", "%").replaceAll("$$", "$"));
}

/**
 * Escapes an argument so that systemd passes it on unchanged. Spaces are left to the caller, because k0s escapes them
 * itself (and nothing else).
 */
export const escapeSystemdArgument = (word: string): string =>
  word
    .replaceAll(/["'\\]/g, String.raw`\$&`)
    .replaceAll(/[%$]/g, "$&$&")
    // oxlint-disable-next-line no-control-regex
    .replaceAll(/[\u0001-\u001f\u007f]/g, (character) => `\\x${character.charCodeAt(0).toString(16).padStart(2, "0")}`);
