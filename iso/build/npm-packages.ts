/** Finds the npm packages that a bundle contains, for the license notices and the SBOM. */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";

const repository = join(import.meta.dir, "../..");

export interface BundledPackage {
  readonly name: string;
  readonly version: string;
  /** An SPDX expression. */
  readonly license: string;
  /** The contents of the package's license and notice files. */
  readonly notices: readonly string[];
}

/** Returns Corium itself, followed by each package of which the bundler's metafile lists a file. */
export function listBundledPackages(metafile: string): readonly BundledPackage[] {
  const { inputs } = JSON.parse(readFileSync(metafile, "utf8")) as { inputs: object };
  // Preact is added by hand, because the `cctl ui` page is bundled separately and embedded as a string.
  const files = [...Object.keys(inputs), "node_modules/preact"];
  const directories = new Set(files.flatMap((file) => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(file) ?? []));
  return [".", ...[...directories].toSorted()].map((directory) => {
    const read = (name: string): string => readFileSync(join(repository, directory, name), "utf8").trim();
    const { name, version, license } = JSON.parse(read("package.json")) as BundledPackage;
    const texts = readdirSync(join(repository, directory)).filter((file) => /^(licen[cs]e|notice)/i.test(file));
    return { name, version, license, notices: texts.toSorted().map(read) };
  });
}

export const formatLicenseNotices = (packages: readonly BundledPackage[]): string =>
  packages
    .map(({ name, version, license, notices }) => [`== ${name} ${version} (${license})`, ...notices].join("\n\n"))
    .join("\n\n\n")
    .concat("\n");
