/** Defines image variants: images with more Debian packages, kernel modules or files than the stock image. */
import { createHash } from "node:crypto";
import { type AppError, fail } from "../lib/core/app-error.ts";
import { type Result, ok } from "../lib/core/result.ts";

export interface ImageAdditions {
  readonly packages: readonly string[];
  /** Globs relative to the kernel's module directory, like `PRUNED_KERNEL_MODULES`. */
  readonly keptModules: readonly string[];
}

export interface ImageVariant extends ImageAdditions {
  readonly name: string;
}

export const PREDEFINED_VARIANTS: ReadonlyMap<string, ImageAdditions> = new Map([
  [
    "gpu",
    {
      packages: ["firmware-amd-graphics", "firmware-intel-graphics"],
      keptModules: ["drivers/gpu/drm/{amd,radeon,i915,xe}"],
    },
  ],
]);

export interface VariantOptions extends ImageAdditions {
  readonly name: string | undefined;
  readonly hasAddedFiles: boolean;
  readonly hasBackports: boolean;
  readonly isRelease: boolean;
}

const VARIANT_NAME = /^[a-z][a-z0-9-]{0,31}$/;
/** From the Debian Policy Manual. APT would read a trailing hyphen as a request to remove the package. */
const PACKAGE_NAME = /^[a-z0-9][a-z0-9+.-]*[a-z0-9+]$/;

const sortUnique = (items: readonly string[]): readonly string[] => [...new Set(items)].toSorted();

/**
 * Returns the variant that the build options describe, or undefined for the stock image. The backports kernel is part of
 * the name, because an upgrade to the default kernel can leave a machine without its network interface.
 */
export function resolveImageVariant(options: VariantOptions): Result<ImageVariant | undefined, AppError> {
  const variant = resolveAdditions(options);
  if (!variant.ok || !options.hasBackports) return variant;
  if (variant.value === undefined) return ok({ name: "backports", packages: [], keptModules: [] });
  return ok({ ...variant.value, name: `${variant.value.name}-backports` });
}

/** A variant without a name is named after its additions, so that an upgrade never drops one of them unnoticed. */
function resolveAdditions(options: VariantOptions): Result<ImageVariant | undefined, AppError> {
  const { name, hasAddedFiles, isRelease } = options;
  if (name !== undefined && (!VARIANT_NAME.test(name) || name === "stock"))
    return fail("usage", `--variant ${name}: use up to 32 characters of a-z, 0-9 and hyphens, and not the name stock`);
  const invalid = options.packages.find((each) => !PACKAGE_NAME.test(each));
  if (invalid !== undefined)
    return fail("usage", `--package ${invalid}: expected one Debian package name; repeat the option for more`);
  const predefined = PREDEFINED_VARIANTS.get(name ?? "");
  const packages = sortUnique(options.packages);
  const keptModules = sortUnique(options.keptModules);
  const hasAdditions = packages.length > 0 || keptModules.length > 0 || hasAddedFiles;
  if (name !== undefined && predefined !== undefined) {
    if (!hasAdditions) return ok({ name, ...predefined });
    const own = [
      ...predefined.packages.map((each) => `--package ${each}`),
      ...predefined.keptModules.map((each) => `--keep-modules '${each}'`),
    ];
    return fail(
      "usage",
      `the variant ${name} is predefined; to extend it, choose another name and add ${own.join(" ")}`,
    );
  }
  if (name !== undefined) {
    if (hasAdditions) return ok({ name, packages, keptModules });
    if (name === "backports") return fail("usage", "--variant backports adds nothing; use --backports instead");
    const known = [...PREDEFINED_VARIANTS.keys()].join(", ");
    return fail("usage", `--variant ${name} adds nothing; use ${known}, or add --package, --keep-modules or --add`);
  }
  // Files that are added to a development image do not make a variant, so that tests can upgrade to such an image.
  if (packages.length === 0 && keptModules.length === 0 && !(hasAddedFiles && isRelease)) return ok(undefined);
  const hash = createHash("sha256").update(JSON.stringify([packages, keptModules, hasAddedFiles]));
  return ok({ name: `custom-${hash.digest("hex").slice(0, 8)}`, packages, keptModules });
}
