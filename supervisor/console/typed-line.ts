/**
 * A classified line of terminal input. Input is untrusted, because serial ports deliver noise, pasted text and escape
 * sequences.
 */

export type TypedLine =
  | { readonly kind: "text"; readonly text: string }
  /** The line consists only of Escape characters, or ends with Ctrl+C. */
  | { readonly kind: "cancel" }
  | { readonly kind: "empty" }
  /**
   * The line is not deliberate input: it has control characters (arrow keys, terminal replies) or non-ASCII characters,
   * or is too long.
   */
  | { readonly kind: "junk" };

/** No name that a dialogue prompts for is longer than this. */
const MAX_LINE_LENGTH = 128;

export function parseTypedLine(line: string): TypedLine {
  // Ctrl+C discards everything typed before it.
  const from = line.lastIndexOf("\u0003") + 1;
  const text = line.slice(from).trim();
  if (from > 0 && text === "") return { kind: "cancel" };
  // trim() keeps Escape, because Escape is not whitespace.
  if (text.startsWith("\u001b") && [...text].every((char) => char === "\u001b")) return { kind: "cancel" };
  if (text === "") return { kind: "empty" };
  if (text.length > MAX_LINE_LENGTH || !/^[ -~]+$/.test(text)) return { kind: "junk" };
  return { kind: "text", text };
}

/**
 * Returns true for a short word such as `?` or `help`. Other unknown text gets no reply, because a device that echoes
 * the console's own lines would then never stop.
 */
export const isKeyLike = (text: string): boolean => /^\S{1,5}$/.test(text);
