/** Test databases as copies of one empty database, which is faster than migrating each of them. */
import { writeFileSync } from "node:fs";
import { migrateDatabase } from "../../state/migrate.ts";
import { type Database, loadSqlite, openDatabase } from "../../state/sqlite.ts";

let empty: Buffer | undefined;

function serializeEmptyDatabase(): Buffer {
  const database = openDatabase(":memory:");
  migrateDatabase(database);
  return database.serialize();
}

const getEmptyDatabase = (): Buffer => (empty ??= serializeEmptyDatabase());

/** Returns an in-memory copy of a database, by default of an empty one. */
export function copyDatabase(original?: Database): Database {
  const copy = new (loadSqlite())(original?.serialize() ?? getEmptyDatabase());
  copy.exec("PRAGMA foreign_keys = ON; PRAGMA trusted_schema = OFF");
  return copy;
}

/** Writes a database that has the current schema and no data. */
export const writeEmptyDatabase = (path: string): void => writeFileSync(path, getEmptyDatabase());
