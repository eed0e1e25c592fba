import { constants, copyFileSync, existsSync, renameSync } from "node:fs";
import { join } from "node:path";
import { compileBinary } from "../../iso/compile.ts";

const compile = (path: string): void => compileBinary(join(import.meta.dir, "../../main.ts"), path, "1.2.3");

/** Writes the compiled program, as version 1.2.3, to `path`. Under the test runner, it is compiled once for each run. */
export function installTestBinary(path: string): void {
  const fixtures = process.env["DEV_TEST_FIXTURES"];
  if (fixtures === undefined) return compile(path);
  const shared = join(fixtures, "corium");
  if (!existsSync(shared)) {
    // Another test process may be compiling it at the same time.
    const draft = join(fixtures, String(process.pid), "corium");
    compile(draft);
    renameSync(draft, shared);
  }
  copyFileSync(shared, path, constants.COPYFILE_FICLONE);
}
