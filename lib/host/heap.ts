/**
 * The runtime collects garbage by how much memory the machine has, and on a server that is late: hundreds of MiB would lie in
 * a daemon whose memory belongs to pods. So it is told to collect sooner (`HEAP_ENVIRONMENT`),
 * and at once after what is large.
 */
import type { Exec } from "../core/ports.ts";

/** Reading YAML takes a hundred times its size, reading the journal ten times. */
const LARGE_CHARACTERS = 256 * 1024;

const collect = (): void => Bun.gc(true);

/** A request reads a document several times: what one reading left is gone before the next. */
export function collectingAround<T>(text: string, read: () => T): T {
  if (text.length < LARGE_CHARACTERS) return read();
  collect();
  const result = read();
  collect();
  return result;
}

/** Long output comes page by page: what the last page left is gone before this one is read. */
export const collectingExec =
  (exec: Exec): Exec =>
  async (request) => {
    const result = await exec(request);
    if (result.stdout.length >= LARGE_CHARACTERS) collect();
    return result;
  };
