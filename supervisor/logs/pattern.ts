/** Patterns of callers, matched by RE2: in a time that grows with the line's length alone, whatever the pattern. */
import { type Result, err, ok } from "../../lib/core/result.ts";

export const MAX_PATTERN = 256;
/** RE2's steps for each character of a line; `a{900}` is short and has 900. */
const MAX_STEPS = 300;
/** One line is matched without a pause, so only its beginning is. */
const SEARCHED_CHARACTERS = 16_384;

/** A pattern without a capital letter matches any case. The error says what is wrong with it. */
export async function compilePattern(pattern: string): Promise<Result<(text: string) => boolean, string>> {
  if (pattern.length > MAX_PATTERN) return err(`it has more than ${MAX_PATTERN} characters`);
  // Only a node that is asked pays for loading it.
  const { RE2JS, RE2JSException } = await import("re2js");
  const hasCapital = /\p{Lu}/u.test(pattern.replace(/\\./g, ""));
  try {
    const compiled = RE2JS.compile(pattern, hasCapital ? 0 : RE2JS.CASE_INSENSITIVE);
    return compiled.programSize() > MAX_STEPS
      ? err("it repeats too much")
      : ok((text) => compiled.test(text.slice(0, SEARCHED_CHARACTERS)));
  } catch (thrown) {
    if (thrown instanceof RE2JSException)
      return err(thrown.message.replace(/^error parsing regexp: /, "").replace("(?i)", ""));
    throw thrown;
  }
}
