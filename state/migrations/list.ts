import { first } from "./0001-first.ts";
import { volumes } from "./0002-volumes.ts";
import { replacements } from "./0003-replacements.ts";
import { secretFingerprints } from "./0004-secret-fingerprints.ts";
import type { Migration } from "./model.ts";

/**
 * This list is append-only. A migration may add tables, columns with a default, indexes and views, but never drop,
 * rename or retype, so that an older release can still read the database after a rollback. Never reuse the number of a
 * published migration, because a node that rolled back from a trial boot has already run it.
 */
export const MIGRATIONS: readonly Migration[] = [first, volumes, replacements, secretFingerprints];
