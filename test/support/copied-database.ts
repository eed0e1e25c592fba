import { migrateDatabase } from "../../state/migrate.ts";
import { type Database, loadSqlite, openDatabase } from "../../state/sqlite.ts";

let empty: Database | undefined;

/** Returns an in-memory copy of a database, by default of an empty one. That is faster than migrating a new one. */
export function copyDatabase(original?: Database): Database {
  if (empty === undefined) migrateDatabase((empty = openDatabase(":memory:")));
  const copy = new (loadSqlite())((original ?? empty).serialize());
  copy.exec("PRAGMA foreign_keys = ON; PRAGMA trusted_schema = OFF");
  return copy;
}
