/** Selects the upgrade bundle for each node, so that one command upgrades a cluster that mixes architectures. */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { ARCHITECTURE_NAMES } from "../../lib/core/architecture.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import type { CctlContext } from "../cli/context.ts";
import type { UpgradeNode } from "./model.ts";
import { type UpgradeBundleFile, readUpgradeBundleFile } from "./upload.ts";

export type UpgradeBundleSource = { readonly url: string } | UpgradeBundleFile;

/** Returns the bundle that a node gets. Each file is read only once. */
export type BundleSelector = (node: UpgradeNode) => Promise<Result<UpgradeBundleSource, AppError>>;

export const isUrl = (bundle: string): boolean => /^[a-z][a-z0-9+.-]*:\/\//i.test(bundle);

/** Replaces the architecture in a name such as `corium-0.2.0-amd64.raucb`. Any other name is returned unchanged. */
export function renameBundleFor(bundle: string, architecture: string): string {
  // The architecture comes from a node, which must not be able to choose any other file.
  if (!ARCHITECTURE_NAMES.some((name) => name === architecture)) return bundle;
  const end = isUrl(bundle) ? bundle.search(/[?#]|$/) : bundle.length;
  const suffix = new RegExp(`-(?:${ARCHITECTURE_NAMES.join("|")})\\.raucb$`);
  return bundle.slice(0, end).replace(suffix, `-${architecture}.raucb`) + bundle.slice(end);
}

/** Fails if the given file cannot be read, so that a mistyped name is reported before any node is contacted. */
export async function openBundleSelector(
  context: CctlContext,
  given: string,
): Promise<Result<BundleSelector, AppError>> {
  if (isUrl(given)) return ok(async (node) => ok({ url: renameBundleFor(given, node.releases.architecture) }));
  const givenFile = await readUpgradeBundleFile(context, given);
  if (!givenFile.ok) return givenFile;
  const files = new Map<string, Result<UpgradeBundleFile, AppError>>([[given, givenFile]]);
  return ok(async (node) => {
    const path = renameBundleFor(given, node.releases.architecture);
    const file = files.get(path) ?? (await readUpgradeBundleFile(context, path));
    files.set(path, file);
    if (file.ok || file.error.cause?.code !== "ENOENT") return file;
    return fail(
      "architecture",
      `${node.client.label} is an ${node.releases.architecture} node, but ${path} was not found`,
      {
        hint: `put that bundle in the same directory as ${given}`,
      },
    );
  });
}
