/** Checks a built tree against iso/required-modules.ts. */
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { Glob } from "bun";
import { type DriverLocation, findMissingDrivers, type ModuleIndex, parseModuleIndex } from "../required-modules.ts";
import type { DebianBaseArchive } from "./base.ts";
import { BuildError } from "./run.ts";

/** A cached stage that calls `checkDrivers` has these files in its key, so that a changed check runs again. */
export const DRIVER_CHECK_SOURCES = [import.meta.path, join(import.meta.dir, "../required-modules.ts")];

export function readModuleIndex(moduleDirectory: string): ModuleIndex {
  const read = (name: string): string => readFileSync(join(moduleDirectory, name), "utf8");
  return parseModuleIndex(read("modules.dep"), read("modules.builtin"));
}

/** Fails the build if the tree lacks a required driver or firmware file. */
export function checkDrivers(
  tree: string,
  location: DriverLocation,
  index: ModuleIndex,
  { architecture, hasBackports }: Pick<DebianBaseArchive, "architecture" | "hasBackports">,
): void {
  if (architecture !== "amd64") return;
  const listed = new Glob("usr/lib/{modules,firmware}/**").scanSync({ cwd: tree, onlyFiles: false });
  // Many firmware files are symbolic links, and one whose target was pruned counts as missing.
  const paths = [...listed].filter((path) => existsSync(join(tree, path)));
  const problems = findMissingDrivers(paths, { location, index, hasBackports });
  if (problems.length > 0)
    throw new BuildError(`${location} lacks drivers that iso/required-modules.ts lists:\n${problems.join("\n")}`);
}
