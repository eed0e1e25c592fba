/**
 * Erases the node's identity and history from the database at the end of a reset. It uses one transaction, so that a
 * power loss cannot leave the records half erased. An unreadable database is recreated.
 */
import { rmSync } from "node:fs";

import type { AppError } from "../lib/core/app-error.ts";
import { fail } from "../lib/core/app-error.ts";
import type { NodePaths } from "../lib/core/paths.ts";
import type { Result } from "../lib/core/result.ts";
import { ok } from "../lib/core/result.ts";
import { deleteCopyOnChange } from "./copy-keeper.ts";
import { migrateDatabase } from "./migrate.ts";
import type { NodeStateStore } from "./open.ts";
import { createStateStore } from "./open.ts";
import type { Database } from "./sqlite.ts";
import { openDatabase } from "./sqlite.ts";

/** The meta keys that survive a reset, because they describe the machine rather than the node's configuration. */
const PRESERVED_META_KEYS = ["schema", "installation", "time-floor-ms"];
/**
 * These tables survive if the data disks are kept. The disks stay recorded as Corium's, so that `wipe: true` does not
 * erase them.
 */
const DISK_TABLES = ["owned", "volumes", "replacements"];
const CLAIM_TABLES = ["claim", "revoked"];

export interface DatabaseEraseOptions {
  readonly atMs: number;
  readonly isKeepingDisks: boolean;
  /** If true, the claim and the revocations survive. */
  readonly isKeepingClaim?: boolean;
  /** The message of the first event after the reset. */
  readonly message: string;
}

export interface ErasableStateDatabase {
  /** The state before erasing. Absent if the database cannot be read. */
  readonly state?: NodeStateStore;
  readonly isErased: (options?: Pick<DatabaseEraseOptions, "isKeepingClaim">) => boolean;
  /** Erases the database durably, so that the old content cannot be recovered from the file. */
  readonly erase: (options: DatabaseEraseOptions) => Result<void, AppError>;
  /** Returns the erased database as the contents of one file. It fails if the database is not erased. */
  readonly exportErased: () => Result<Uint8Array, AppError>;
  readonly close: () => void;
}

/**
 * Opens the database for a reset, whatever its condition, because a reset is also how a lost or damaged database is
 * recovered.
 */
export function openDatabaseForReset(paths: Pick<NodePaths, "database">): ErasableStateDatabase {
  const recreate = (): Database => {
    for (const suffix of ["-wal", "-shm", "-journal", ""]) rmSync(`${paths.database}${suffix}`, { force: true });
    const fresh = openDatabase(paths.database);
    migrateDatabase(fresh);
    return fresh;
  };
  return createErasableState(openReadable(paths.database), recreate);
}

/** Creates an in-memory ErasableStateDatabase for tests. */
export function createInMemoryErasableDatabase(): ErasableStateDatabase & { readonly state: NodeStateStore } {
  const database = openDatabase(":memory:");
  migrateDatabase(database);
  return { ...createErasableState(database, () => database), state: createStateStore(database) };
}

interface OpenState {
  readonly database: Database;
  readonly state: NodeStateStore;
}

function createErasableState(found: Database | undefined, recreate: () => Database): ErasableStateDatabase {
  const withStore = (database: Database): OpenState => ({ database, state: createStateStore(database) });
  let open = found && withStore(found);
  return {
    ...(open === undefined ? {} : { state: open.state }),
    isErased: (options) => open !== undefined && isErased(open.state, options?.isKeepingClaim),
    erase(options) {
      try {
        open ??= withStore(recreate());
        eraseDatabase(open, options);
        return ok(undefined);
      } catch (thrown) {
        return fail(
          "state-unreadable",
          `failed to erase the node's database: ${thrown instanceof Error ? thrown.message : "?"}`,
        );
      }
    },
    exportErased() {
      try {
        if (open === undefined || !isErased(open.state)) return fail("not-erased", "the node's database is not erased");
        // A power loss may have interrupted the erase before its vacuum, which leaves old content in free pages.
        open.database.exec("VACUUM");
        return ok(open.database.serialize());
      } catch (thrown) {
        return fail("state-unreadable", `failed to copy the node's erased database: ${String(thrown)}`);
      }
    },
    close: () => void open?.database.close(),
  };
}

function openReadable(path: string): Database | undefined {
  let database: Database | undefined;
  try {
    database = openDatabase(path);
    const [check] = database.pragma("quick_check(1)") as readonly { readonly quick_check: string }[];
    if (check?.quick_check === "ok") {
      migrateDatabase(database);
      deleteCopyOnChange(database);
      return database;
    }
  } catch {
    // The file is damaged or is not a database. Erasing will recreate it.
  }
  database?.close();
  return undefined;
}

const isErased = (
  { claim, baseline, documents, meta, operations }: NodeStateStore,
  isKeepingClaim = false,
): boolean => {
  // A node that kept its claim through an earlier reset looks erased already, except for this reset's own operation.
  const isNotYetErased = isKeepingClaim ? operations.list().length > 0 : claim.get() !== undefined;
  if (isNotYetErased || baseline.get() !== undefined || documents.list().length > 0) return false;
  return meta.get("held") !== undefined && meta.get("in-service-at-ms") === undefined;
};

function eraseDatabase({ database, state }: OpenState, options: DatabaseEraseOptions): void {
  const { atMs, isKeepingDisks, isKeepingClaim = false, message } = options;
  // Overwrite deleted content, because documents may contain secrets.
  database.pragma("secure_delete = ON");
  const work = database.transaction(() => {
    database.pragma("defer_foreign_keys = ON");
    const rows = database
      .prepare<[], { type: string; name: string; sql: string }>(
        "SELECT type, name, sql FROM sqlite_master WHERE type IN ('table', 'trigger') AND name NOT LIKE 'sqlite\\_%' ESCAPE '\\'",
      )
      .all();
    // Drop the triggers that make the entries table append-only. They are recreated in the same transaction, so no
    // other connection sees them missing.
    const triggers = rows.filter(({ type }) => type === "trigger");
    for (const { name } of triggers) database.exec(`DROP TRIGGER "${name}"`);
    const kept = ["meta", ...(isKeepingDisks ? DISK_TABLES : []), ...(isKeepingClaim ? CLAIM_TABLES : [])];
    for (const { type, name } of rows)
      if (type === "table" && !kept.includes(name)) database.exec(`DELETE FROM "${name}"`);
    database.exec("DELETE FROM replacements WHERE outcome IS NOT 'done'");
    database.exec(`DELETE FROM meta WHERE key NOT IN (${PRESERVED_META_KEYS.map((key) => `'${key}'`).join(", ")})`);
    for (const { sql } of triggers) database.exec(sql);
    state.meta.set("held", String(atMs));
    state.events.add({ atMs, kind: "reset", severity: "info", message });
  });
  work.immediate();
  database.exec("VACUUM");
  database.pragma("wal_checkpoint(TRUNCATE)");
}
