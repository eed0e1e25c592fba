/** cctl as one file with Bun in it, for any platform from any other. */
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { BuildError, cached, keyOf, run } from "../../iso/build/run.ts";
import { compile } from "../../iso/compile.ts";
import { PATIENT_JIT_POLICY } from "../../lib/core/jit.ts";
import { withoutSignature } from "./mach-o.ts";
import { type Build, ENTRY, type Platform, PLATFORMS, REPOSITORY } from "./model.ts";

export function singleFile(platform: Platform, { version, out }: Build): string {
  const path = join(out, `cctl-${platform}`);
  compile(ENTRY, path, version, [
    `--compile-jit-policy=${PATIENT_JIT_POLICY}`,
    `--target=bun-${platform}`,
    `--compile-executable-path=${runtimeFor(platform)}`,
  ]);
  if (platform === "darwin-x64") unsign(path);
  return path;
}

/**
 * Bun signs the file for Apple's processors anew. In that for Intel it leaves its makers' signature, which no longer fits: macOS
 * may end such a program, and runs one without any.
 */
function unsign(path: string): void {
  const unsigned = withoutSignature(readFileSync(path));
  if (unsigned === undefined) throw new BuildError(`${path} is no Mach-O file that ends with its signature`);
  writeFileSync(path, unsigned);
}

/** Through npm, which knows the site's registry and checks what it gets; Bun would go to the public registry by itself. */
function runtimeFor(platform: Platform): string {
  if (platform === `${process.platform}-${process.arch}`) return process.execPath;
  const wanted = `${PLATFORMS[platform].runtime}@${Bun.version}`;
  const folder = cached(join(REPOSITORY, "out/cache"), `bun-${platform}`, keyOf(wanted), (path) => {
    mkdirSync(path);
    const archive = run(["npm", "pack", "--loglevel=error", wanted], { cwd: path }).trim();
    run(["tar", "-xzf", archive, "package/bin/bun"], { cwd: path });
  });
  return join(folder, "package/bin/bun");
}
