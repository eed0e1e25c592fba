/**
 * Forces garbage collection after large allocations. Bun schedules collections by the machine's total memory, so on a
 * server the daemon would hold hundreds of MiB that pods could use. `DAEMON_ENVIRONMENT` also makes it collect
 * sooner in general.
 */
import type { Exec } from "../core/ports.ts";

/**
 * Input above this size triggers a collection. Parsing YAML needs a hundred times its size in memory, and parsing the
 * journal ten times.
 */
const LARGE_CHARACTERS = 256 * 1024;

const collect = (): void => Bun.gc(true);

/**
 * Runs `read` and, if the text is large, collects garbage before and after. A request parses a document several times,
 * and this frees each pass before the next.
 */
export function withGcForLargeText<T>(text: string, read: () => T): T {
  if (text.length < LARGE_CHARACTERS) return read();
  collect();
  const result = read();
  collect();
  return result;
}

/**
 * Wraps an Exec to collect garbage after large output. Long output is read page by page, and this frees the previous
 * page before the next is parsed.
 */
export const withGcAfterLargeOutput =
  (exec: Exec): Exec =>
  async (request) => {
    const result = await exec(request);
    if (result.stdout.length >= LARGE_CHARACTERS) collect();
    return result;
  };
