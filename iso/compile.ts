/**
 * `bun iso/compile.ts [--outfile FILE] [--version VERSION]` compiles main.ts into one binary, out/corium, with `cctl`
 * as a symlink to it.
 */
import { mkdirSync, renameSync, rmSync, symlinkSync } from "node:fs";
import { dirname, join } from "node:path";
import { BuildError, runBuildTool } from "./build/run.ts";

const repository = join(import.meta.dir, "..");

/**
 * Compiles an entry point into a standalone binary. The binary must not be stripped: the program is appended to the ELF
 * image, and strip would remove it.
 */
export function compileBinary(entry: string, outfile: string, version: string, flags: readonly string[] = []): void {
  mkdirSync(dirname(outfile), { recursive: true });
  const partial = `${outfile}.partial`;
  runBuildTool(
    [
      process.execPath,
      "build",
      "--compile",
      "--bytecode",
      "--format=esm",
      "--minify-syntax",
      // With code splitting, a command loads only the parts of the program that it imports.
      "--splitting",
      // Without these flags, the binary would load .env and bunfig.toml from its working directory.
      "--no-compile-autoload-dotenv",
      "--no-compile-autoload-bunfig",
      "--define",
      `CORIUM_VERSION=${JSON.stringify(version)}`,
      ...flags,
      "--outfile",
      partial,
      entry,
    ],
    { cwd: repository },
  );
  renameSync(partial, outfile);
}

export async function readBuildVersion(isRelease: boolean): Promise<string> {
  const { version } = (await Bun.file(join(repository, "package.json")).json()) as { version: string };
  return isRelease ? version : `${version}-dev`;
}

if (import.meta.main) {
  const [flag, value] = process.argv.slice(2);
  const outfile = flag === "--outfile" && value !== undefined ? value : join(repository, "out/corium");
  try {
    compileBinary(join(repository, "main.ts"), outfile, await readBuildVersion(false));
    const cctl = join(dirname(outfile), "cctl");
    rmSync(cctl, { force: true });
    symlinkSync("corium", cctl);
    process.stdout.write(`${outfile}\n`);
  } catch (error) {
    if (!(error instanceof BuildError)) throw error;
    process.stderr.write(`compile: ${error.message}\n`);
    process.exitCode = 1;
  }
}
