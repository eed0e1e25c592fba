import { readFileSync, writeFileSync } from "node:fs";
import { nodePaths } from "../../lib/core/paths.ts";

/** Overwrites one page of a closed database, as a bad sector would. */
export function damageDatabase(stateDir: string): void {
  const { database } = nodePaths(stateDir);
  writeFileSync(database, readFileSync(database).fill("damage", 5 * 4096, 6 * 4096));
}
