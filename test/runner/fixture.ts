/** A small repository for the tests of the runner. */
import { onTestFinished } from "bun:test";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";

export interface TemporaryRepository {
  readonly repository: string;
  readonly write: (path: string, text: string) => void;
}

/**
 * Creates a temporary repository with these files. Call it inside a test; the repository is removed when that test
 * ends.
 */
export function createTemporaryRepository(files: Readonly<Record<string, string>>): TemporaryRepository {
  const repository = mkdtempSync(join(tmpdir(), "corium-runner-"));
  onTestFinished(() => rmSync(repository, { recursive: true, force: true }));
  const write = (path: string, text: string): void => {
    mkdirSync(dirname(join(repository, path)), { recursive: true });
    writeFileSync(join(repository, path), text);
  };
  for (const [path, text] of Object.entries(files)) write(path, text);
  return { repository, write };
}
