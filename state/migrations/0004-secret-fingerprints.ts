import type { Migration } from "./model.ts";

/**
 * Adds keyed fingerprints, by field, of the secrets that the node was configured with, so that a changed secret can be
 * detected.
 */
export const secretFingerprintsMigration: Migration = {
  number: 4,
  sql: `
    ALTER TABLE baseline ADD COLUMN secret_fingerprints TEXT NOT NULL DEFAULT '{}' CHECK (json_valid(secret_fingerprints));
  `,
};
