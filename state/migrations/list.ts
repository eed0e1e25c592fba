import { initialSchemaMigration } from "./0001-first.ts";
import { luksVolumesTableMigration } from "./0002-volumes.ts";
import { replacementsMigration } from "./0003-replacements.ts";
import { secretFingerprintsMigration } from "./0004-secret-fingerprints.ts";
import type { Migration } from "./model.ts";

/**
 * This list is append-only. A migration may add tables, columns with a default, indexes and views, but never drop,
 * rename or retype, so that an older release can still read the database after a rollback. Never reuse the number of a
 * published migration, because a node that rolled back from a trial boot has already run it.
 */
export const MIGRATIONS: readonly Migration[] = [
  initialSchemaMigration,
  luksVolumesTableMigration,
  replacementsMigration,
  secretFingerprintsMigration,
];
