/** One line that came from a terminal, read with suspicion: serial ports bring noise, pastes and escape sequences. */

export type Typed =
  | { readonly kind: "text"; readonly text: string }
  /** Escape alone, or several; or Ctrl+C at the end. */
  | { readonly kind: "cancel" }
  | { readonly kind: "empty" }
  /** Nobody typed that: control characters (arrow keys, answers of a terminal), not ASCII, too long. */
  | { readonly kind: "junk" };

/** No name that is asked for is longer. */
const LONGEST = 128;

export function readTyped(line: string): Typed {
  // Ctrl+C takes back what was typed before it.
  const from = line.lastIndexOf("\u0003") + 1;
  const text = line.slice(from).trim();
  if (from > 0 && text === "") return { kind: "cancel" };
  // trim() keeps Escape: it is no white space.
  if (text.startsWith("\u001b") && [...text].every((char) => char === "\u001b")) return { kind: "cancel" };
  if (text === "") return { kind: "empty" };
  if (text.length > LONGEST || !/^[ -~]+$/.test(text)) return { kind: "junk" };
  return { kind: "text", text };
}
