/** Another node's database, as a backup holds it: read in memory, and never taken for this node's. */
import { type AppError, fail } from "../lib/core/app-error.ts";
import { ok, type Result } from "../lib/core/result.ts";
import { handoverIn } from "./handover.ts";
import { metaIn } from "./meta.ts";
import type { HandoverDone } from "./model.ts";
import { isSqliteError, loadSqlite } from "./sqlite.ts";

/** Two bytes of the header that say "WAL" (sqlite.org/fileformat.html), with which no database opens in memory. */
const JOURNAL_BYTES = [18, 20] as const;

export function handoverInImage(image: Uint8Array): Result<HandoverDone | undefined, AppError> {
  const copy = Buffer.from(image);
  copy.subarray(...JOURNAL_BYTES).fill(1);
  const database = new (loadSqlite())(copy);
  try {
    return ok(handoverIn(metaIn(database)).done());
  } catch (thrown) {
    if (!isSqliteError(thrown)) throw thrown;
    return fail("backup-changed", `the database in the backup can't be read (${thrown.code})`);
  } finally {
    database.close();
  }
}
