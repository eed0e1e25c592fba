import type { Migration } from "./model.ts";

/** Encrypted volumes get their own table, because older releases rely on the check constraint on `owned.kind`. */
export const luksVolumesTableMigration: Migration = {
  number: 2,
  sql: `
    CREATE TABLE volumes (
      name            TEXT PRIMARY KEY,
      uuid            TEXT NOT NULL,
      filesystem_uuid TEXT,
      disks           TEXT NOT NULL CHECK (json_valid(disks))
    ) STRICT;
  `,
};
