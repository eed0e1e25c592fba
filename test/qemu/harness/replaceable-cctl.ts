import { mkdtempSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";

/** An operator's cctl that a test can replace with that of another release. The store stays as it is. */
export interface ReplaceableCctl {
  readonly path: string;
  readonly install: (program: string) => void;
  readonly remove: () => void;
}

export function createReplaceableCctl(firstProgram: string): ReplaceableCctl {
  const directory = mkdtempSync(join(tmpdir(), "corium-cctl-"));
  const path = join(directory, "cctl");
  const install = (program: string): void => {
    rmSync(path, { force: true });
    symlinkSync(resolve(program), path);
  };
  install(firstProgram);
  return { path, install, remove: () => rmSync(directory, { recursive: true }) };
}
