import { MIGRATIONS } from "./migrations/list.ts";
import type { Migration } from "./migrations/model.ts";
import type { Database } from "./sqlite.ts";

/**
 * Updates the schema in one transaction, so that a power loss leaves the old schema intact. A schema newer than this
 * program, as after a rollback, is left alone because migrations only add.
 */
export function migrateDatabase(database: Database, migrations: readonly Migration[] = MIGRATIONS): void {
  const applyPending = database.transaction(() => {
    database.exec("CREATE TABLE IF NOT EXISTS meta (key TEXT PRIMARY KEY, value TEXT NOT NULL) STRICT");
    const currentVersion = readSchemaVersion(database);
    for (const migration of migrations.filter(({ number }) => number > currentVersion)) {
      database.exec(migration.sql);
      database
        .prepare(
          "INSERT INTO meta (key, value) VALUES ('schema', ?) ON CONFLICT (key) DO UPDATE SET value = excluded.value",
        )
        .run(String(migration.number));
    }
  });
  // Use an immediate transaction, so that two processes that start together cannot both see the old schema number.
  applyPending.immediate();
}

export function readSchemaVersion(database: Database): number {
  const row = database.prepare<[], { value: string }>("SELECT value FROM meta WHERE key = 'schema'").get();
  return Number(row?.value ?? 0);
}
