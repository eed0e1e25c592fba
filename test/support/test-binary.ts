import { constants, copyFileSync, existsSync } from "node:fs";
import { join } from "node:path";
import { runBuildTool } from "../../iso/build/run.ts";
import { compileBinary } from "../../iso/compile.ts";

const compile = (path: string): void => compileBinary(join(import.meta.dir, "../../main.ts"), path, "1.2.3");

/** Writes the compiled program, as version 1.2.3, to `path`. Under the test runner, it is compiled once for each run. */
export function installTestBinary(path: string): void {
  const fixtures = process.env["DEV_TEST_FIXTURES"];
  if (fixtures === undefined) return compile(path);
  const shared = join(fixtures, "corium");
  // The lock makes this process wait if another one is compiling the program already.
  if (!existsSync(shared)) runBuildTool(["flock", `${shared}.lock`, process.execPath, import.meta.path, shared]);
  copyFileSync(shared, path, constants.COPYFILE_FICLONE);
}

if (import.meta.main) {
  const [path = ""] = process.argv.slice(2);
  if (!existsSync(path)) compile(path);
}
