/** Reads another node's database from a backup. It is opened in memory only and never used as this node's state. */
import { type AppError, fail } from "../lib/core/app-error.ts";
import { ok, type Result } from "../lib/core/result.ts";
import type { CertificateId } from "../lib/pki/model.ts";
import { createNodeClaimRepository } from "./claim.ts";
import { createCniHandoverRepository } from "./handover.ts";
import { createKeyValueRepository } from "./meta.ts";
import type { CompletedCniHandover } from "./model.ts";
import { type Database, isSqliteError, loadSqlite } from "./sqlite.ts";

/**
 * The range of the two header bytes that mark WAL mode (sqlite.org/fileformat.html). They must be reset, because a WAL
 * database cannot be opened in memory.
 */
const JOURNAL_BYTES = [18, 20] as const;

export const readCniHandoverFromBackup = (image: Uint8Array): Result<CompletedCniHandover | undefined, AppError> =>
  queryBackup(image, (database) => createCniHandoverRepository(createKeyValueRepository(database)).done());

export const readRevocationsFromBackup = (image: Uint8Array): Result<readonly CertificateId[], AppError> =>
  queryBackup(image, (database) => createNodeClaimRepository(database).revoked());

function queryBackup<T>(image: Uint8Array, query: (database: Database) => T): Result<T, AppError> {
  const copy = Buffer.from(image);
  copy.subarray(...JOURNAL_BYTES).fill(1);
  const database = new (loadSqlite())(copy);
  try {
    return ok(query(database));
  } catch (thrown) {
    if (!isSqliteError(thrown)) throw thrown;
    return fail("backup-changed", `failed to read the database in the backup (${thrown.code})`);
  } finally {
    database.close();
  }
}
