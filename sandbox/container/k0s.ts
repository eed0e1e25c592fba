/** Chooses the k0s of tests and container nodes: the simulator, a named file or the locked release. */
import { existsSync } from "node:fs";
import { resolve } from "node:path";
import { type ChosenK0s, chooseK0s } from "../up/k0s.ts";

export interface TestK0sChoice extends ChosenK0s {
  readonly isReal: boolean;
  /** An image bundle that every node starts with. */
  readonly images?: string;
  /** True if `--images download` lets the nodes pull their images, for which they need internet access. */
  readonly pullsImages: boolean;
}

export interface TestK0sOptions {
  /** The path of a k0s binary, `download` for the locked release, or `sim`. Defaults to CORIUM_K0S. */
  readonly k0s?: string | undefined;
  /** The path of an image bundle, or `download`. Defaults to CORIUM_K0S_IMAGES. */
  readonly images?: string | undefined;
}

export const CGROUP_V1_REASON = "the released k0s needs a host with cgroup v2, and this one has cgroup v1";

export const hasCgroupV2 = (): boolean => existsSync("/sys/fs/cgroup/cgroup.controllers");

const fromEnvironment = (name: string): string | undefined => process.env[name] || undefined;

export const findNamedK0s = ({ k0s }: TestK0sOptions): string | undefined => k0s ?? fromEnvironment("CORIUM_K0S");

function choose(given: string | undefined, options: TestK0sOptions, emit: (text: string) => void): TestK0sChoice {
  const images = options.images ?? fromEnvironment("CORIUM_K0S_IMAGES");
  const bundle = images === "download" ? undefined : images;
  if (bundle !== undefined && !existsSync(bundle)) throw new Error(`image bundle ${bundle} not found`);
  // Containers reserve no memory, so none is required.
  const chosen = chooseK0s({ given, memoryMiB: Number.POSITIVE_INFINITY }, emit);
  const isReal = chosen.program !== undefined;
  const pullsImages = isReal && images === "download";
  return { ...chosen, isReal, pullsImages, ...(isReal && bundle !== undefined && { images: resolve(bundle) }) };
}

/** Tests use the simulator unless another k0s is named, so that they run the same on every host. */
export const chooseTestK0s = (options: TestK0sOptions = {}): TestK0sChoice =>
  choose(findNamedK0s(options) ?? "sim", options, () => undefined);

/** `./dev up --container` prefers the locked release. If it falls back to the simulator, it reports why through `emit`. */
export function chooseDevUpContainerK0s(options: TestK0sOptions, emit: (text: string) => void): TestK0sChoice {
  const named = findNamedK0s(options);
  if (named !== undefined || hasCgroupV2()) return choose(named, options, emit);
  emit(CGROUP_V1_REASON);
  return choose("sim", options, emit);
}

/** Throws if the nodes of a test would wait for images that they cannot get. */
export function checkImageSource({ isReal, images, pullsImages }: TestK0sChoice): void {
  if (isReal && images === undefined && !pullsImages)
    throw new Error(
      "a real k0s needs images, and test nodes have no internet access; pass --images FILE, " +
        "or --images download to let them pull (or set CORIUM_K0S_IMAGES)",
    );
}

/** Returns the environment variables that make another process choose the same k0s without another download. */
export const k0sChoiceToEnvironment = ({
  program,
  images,
  pullsImages,
}: TestK0sChoice): Readonly<Record<string, string>> => ({
  CORIUM_K0S: program ?? "sim",
  CORIUM_K0S_IMAGES: pullsImages ? "download" : (images ?? ""),
});
