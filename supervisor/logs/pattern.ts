/** Callers' search patterns are matched with RE2, whose running time is linear in the line's length for any pattern. */
import { type Result, err, ok } from "../../lib/core/result.ts";

export const MAX_LOG_PATTERN_LENGTH = 256;
/** Limits the steps that RE2 takes per character. A pattern can be short and still expensive: `a{900}` takes 900. */
const MAX_PROGRAM_SIZE = 300;
/** Matching one line blocks the event loop, so only the start of a long line is searched. */
const SEARCHED_CHARACTERS = 16_384;

/**
 * Compiles a search pattern, which is case-insensitive unless it has an uppercase letter. The error explains why a
 * pattern is invalid.
 */
export async function compileLogPattern(pattern: string): Promise<Result<(text: string) => boolean, string>> {
  if (pattern.length > MAX_LOG_PATTERN_LENGTH)
    return err(`the pattern is longer than ${MAX_LOG_PATTERN_LENGTH} characters: it has ${pattern.length}`);
  // The import is lazy, so that only a node that receives a search loads the library.
  const { RE2JS, RE2JSException } = await import("re2js");
  const hasCapital = /\p{Lu}/u.test(pattern.replace(/\\./g, ""));
  try {
    const compiled = RE2JS.compile(pattern, hasCapital ? 0 : RE2JS.CASE_INSENSITIVE);
    return compiled.programSize() > MAX_PROGRAM_SIZE
      ? err("the pattern is too complex; use smaller repeat counts")
      : ok((text) => compiled.test(text.slice(0, SEARCHED_CHARACTERS)));
  } catch (thrown) {
    if (thrown instanceof RE2JSException)
      return err(thrown.message.replace(/^error parsing regexp: /, "").replace("(?i)", ""));
    throw thrown;
  }
}
