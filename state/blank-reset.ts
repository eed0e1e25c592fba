/**
 * Records a reset that kept no database. The initramfs formats an encrypted system but cannot use SQLite, so it leaves a
 * file that contains the installation ID. The first process that opens the new database records the reset there.
 */
import { readFileSync, rmSync } from "node:fs";

import type { KeyValueRepository } from "./meta.ts";

export const blankResetPath = (stateDir: string): string => `${stateDir}/state/blank-reset`;

/** Makes the node wait to be claimed, as after any other reset. The file is removed last, so a power loss repeats this. */
export function recordBlankReset(stateDir: string, meta: KeyValueRepository): void {
  const installation = readIfPresent(blankResetPath(stateDir));
  if (installation === undefined) return;
  if (installation !== "") meta.set("installation", installation);
  meta.set("held", String(meta.timeFloorMs()));
  rmSync(blankResetPath(stateDir), { force: true });
}

function readIfPresent(path: string): string | undefined {
  try {
    return readFileSync(path, "utf8");
  } catch (thrown) {
    if (thrown instanceof Error && "code" in thrown && thrown.code === "ENOENT") return undefined;
    throw thrown;
  }
}
