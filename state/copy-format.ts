/**
 * Defines what the copy of the database holds, and its file format (ADR 0419). The copy has every table, but of the
 * history only the newest operations, so it stays small enough to be rewritten after each change.
 */
import { sha256Of } from "../lib/core/sha256.ts";
import { type Database, createSqliteError } from "./sqlite.ts";

/** A release that selects other rows must change this, so that no release compares its database with such a copy. */
const FORMAT = "corium-database-copy-1";
const MAX_OPERATIONS = 50;

/** The key in `meta` of a number that grows with each change to the copied rows. */
export const GENERATION_KEY = "copy-generation";

/** Selects the history entries on which the recovery of an operation depends, as SQL for the row `row`. */
export const isOperationMilestoneSql = (row: string): string =>
  `${row}.stream = 'operation' AND ${row}.kind IN ('created', 'owner', 'phase', 'over')`;

/** Steps are copied only up to the last milestone, so that recording a step does not outdate the copy. */
const SELECT_OPERATION_ENTRIES = `
  WITH newest AS MATERIALIZED (
    SELECT * FROM entries WHERE stream = 'operation' AND kind <> 'message'
      AND subject IN (SELECT id FROM operations ORDER BY first_seq DESC LIMIT ${MAX_OPERATIONS}))
  SELECT * FROM newest WHERE seq <= (SELECT max(seq) FROM newest WHERE ${isOperationMilestoneSql("newest")})
  ORDER BY seq`;

type Row = readonly (string | number | null)[];

export interface DatabaseCopy {
  /** The statements that create the tables, followed by those for everything that refers to them. */
  readonly schema: readonly string[];
  readonly tables: Readonly<Record<string, readonly Row[]>>;
}

/** Lists the tables from the schema, so that those of a newer release are included after a rollback. */
export const listTables = (database: Database): readonly string[] =>
  database
    .prepare<[], string>("SELECT name FROM sqlite_master WHERE type = 'table' AND name NOT GLOB 'sqlite_*' ORDER BY 1")
    .pluck()
    .all();

/** Reads what the copy must hold. It throws if one of the copied tables, or its index, is damaged. */
export function readDatabaseCopy(database: Database): DatabaseCopy {
  const readRows = (table: string): readonly Row[] => {
    if (table === "entries") return database.prepare<[], Row>(SELECT_OPERATION_ENTRIES).raw().all();
    // Unlike `quick_check`, this finds an index that lacks a row, such as that of a revoked certificate.
    const verdict = String(database.pragma(`integrity_check("${table}")`, { simple: true }));
    if (verdict !== "ok") throw createSqliteError("SQLITE_CORRUPT", verdict);
    return database.prepare<[], Row>(`SELECT * FROM "${table}" ORDER BY rowid`).raw().all();
  };
  const schema = database
    .prepare<[], string>(
      `SELECT sql FROM sqlite_master WHERE name NOT GLOB 'sqlite_*' ORDER BY type <> 'table', type = 'trigger', name`,
    )
    .pluck();
  return database.transaction(() => ({
    schema: schema.all(),
    tables: Object.fromEntries(listTables(database).map((table) => [table, readRows(table)])),
  }))();
}

/** Creates the tables and rows of a copy in an empty database. */
export function loadDatabaseCopy(database: Database, { schema, tables }: DatabaseCopy): void {
  database.transaction(() => {
    database.pragma("defer_foreign_keys = ON");
    for (const statement of schema) database.exec(statement);
    for (const [table, rows] of Object.entries(tables)) {
      for (const row of rows) database.prepare(`INSERT INTO "${table}" VALUES (${row.map(() => "?").join()})`).run(row);
    }
  })();
}

export const findMetaValue = ({ tables }: DatabaseCopy, key: string): string | undefined =>
  tables["meta"]?.find(([name]) => name === key)?.[1]?.toString();

export function formatDatabaseCopy(copy: DatabaseCopy): string {
  const json = JSON.stringify(copy);
  return `${FORMAT} ${sha256Of(json)}\n${json}`;
}

/** Returns undefined for a damaged file, and for another release's format. */
export function parseDatabaseCopy(text: string): DatabaseCopy | undefined {
  const [header, json = ""] = text.split("\n");
  return header === `${FORMAT} ${sha256Of(json)}` ? (JSON.parse(json) as DatabaseCopy) : undefined;
}
