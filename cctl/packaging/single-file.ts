/** Builds cctl as one executable with Bun embedded. Any platform can cross-compile for any other. */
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
    `--compile-executable-path=${fetchBunRuntime(platform)}`,
  ]);
  if (platform === "darwin-x64") unsign(path);
  return path;
}

/**
 * Removes the signature from the Intel macOS binary. Bun re-signs the Apple silicon build, but leaves its own
 * signature, now invalid, on the Intel one. macOS may kill a program with an invalid signature, but runs an unsigned
 * one.
 */
function unsign(path: string): void {
  const unsigned = withoutSignature(readFileSync(path));
  if (unsigned === undefined) throw new BuildError(`${path} is no Mach-O file that ends with its signature`);
  writeFileSync(path, unsigned);
}

/**
 * Downloads the Bun runtime through npm, which uses the site's registry and verifies the download. Bun itself would use
 * the public registry.
 */
function fetchBunRuntime(platform: Platform): string {
  if (platform === `${process.platform}-${process.arch}`) return process.execPath;
  const packageSpec = `${PLATFORMS[platform].runtime}@${Bun.version}`;
  const directory = cached(join(REPOSITORY, "out/cache"), `bun-${platform}`, keyOf(packageSpec), (path) => {
    mkdirSync(path);
    const archive = run(["npm", "pack", "--loglevel=error", packageSpec], { cwd: path }).trim();
    run(["tar", "-xzf", archive, "package/bin/bun"], { cwd: path });
  });
  return join(directory, "package/bin/bun");
}
