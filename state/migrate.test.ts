import { expect, test } from "bun:test";

import { migrateDatabase, readSchemaVersion } from "./migrate.ts";
import { MIGRATIONS } from "./migrations/list.ts";
import type { Database } from "./sqlite.ts";
import { openDatabase } from "./sqlite.ts";

function columns(database: Database): Map<string, string> {
  const found = new Map<string, string>();
  const tables = database
    .prepare<[], { name: string }>("SELECT name FROM sqlite_schema WHERE type IN ('table', 'view') ORDER BY name")
    .all();
  for (const { name } of tables) {
    const rows = database.pragma(`table_info(${JSON.stringify(name)})`) as { name: string; type: string }[];
    for (const row of rows) found.set(`${name}.${row.name}`, row.type);
  }
  return found;
}

/** Lists the changes in these migrations that would break a reader of the older schema. */
function findBreakingChanges(migrations: typeof MIGRATIONS): readonly string[] {
  const database = openDatabase(":memory:");
  const lost: string[] = [];
  let before = new Map<string, string>();
  for (const [index, migration] of migrations.entries()) {
    if (migration.number !== index + 1) lost.push(`number ${migration.number} at place ${index + 1}`);
    if (/\b(DROP|RENAME)\b/i.test(migration.sql)) lost.push(`${migration.number} drops or renames`);
    migrateDatabase(database, migrations.slice(0, index + 1));
    const after = columns(database);
    for (const [column, type] of before) if (after.get(column) !== type) lost.push(`${column} is lost or retyped`);
    before = after;
  }
  database.close();
  return lost;
}

test("migrations never drop, rename or retype anything", () => {
  expect(findBreakingChanges(MIGRATIONS)).toEqual([]);
  const drop = "ALTER TABLE claim DROP COLUMN at_ms";
  const retype = `CREATE TABLE t2 (id TEXT) STRICT; PRAGMA writable_schema = ON;
    UPDATE sqlite_schema SET sql = replace(sql, 'at_ms       INTEGER', 'at_ms       TEXT') WHERE name = 'claim'`;
  const next = MIGRATIONS.length + 1;
  expect(findBreakingChanges([...MIGRATIONS, { number: next, sql: drop }])).toHaveLength(2);
  expect(findBreakingChanges([...MIGRATIONS, { number: next + 1, sql: "SELECT 1" }])).toHaveLength(1);
  // This is SQLite's only way to change a column's type, and it is refused.
  expect(() => findBreakingChanges([...MIGRATIONS, { number: next, sql: retype }])).toThrow();
});

test("a migration that fails leaves the old schema, and a newer schema is left alone", () => {
  const database = openDatabase(":memory:");
  migrateDatabase(database);
  const before = columns(database);
  const number = MIGRATIONS.length + 1;
  const broken = { number, sql: "CREATE TABLE extra (a TEXT) STRICT; CREATE TABLE extra (a TEXT) STRICT" };
  expect(() => migrateDatabase(database, [...MIGRATIONS, broken])).toThrow();
  expect(columns(database)).toEqual(before);
  migrateDatabase(database, [...MIGRATIONS, { number, sql: "CREATE TABLE extra (a TEXT) STRICT" }]);
  migrateDatabase(database);
  expect(readSchemaVersion(database)).toBe(number);
  database.close();
});
