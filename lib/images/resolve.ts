/**
 * Determines which images a node would get from an archive. The rules are those of containerd 2 as k0s calls it: only
 * the node's platform is imported, and an OCI layout may omit the blobs of other platforms.
 */
import type { AppError } from "../core/app-error.ts";
import { err, ok, type Result } from "../core/result.ts";
import { bundleDefects } from "./defects.ts";
import type { ArchiveBlob, BundledImage, ScannedArchive } from "./model.ts";
import { findImageNameProblems, isFullName } from "./names.ts";
import type { Descriptor, DockerImageEntry } from "./parse.ts";
import { formatPlatform, rankPlatform } from "./platform.ts";

type BlobsByDigest = ReadonlyMap<string, ArchiveBlob>;
type ResolvedImages = Result<readonly BundledImage[], AppError>;

/** Lists the images of an archive. Fails if containerd would reject the archive as a whole. */
export function resolveImages(archive: ScannedArchive, architecture: string): ResolvedImages {
  const version = archive.files.get("oci-layout")?.metadata?.imagelayoutversion;
  // Docker 25 and later write both formats into one archive, and containerd then reads only the OCI layout.
  if (version === "1.0.0") return resolveOciLayout(archive, architecture);
  if (version) return err(bundleDefects.notImageArchive(`OCI layout version ${version} is not supported`));
  const manifest = archive.files.get("manifest.json");
  const entries = manifest?.metadata?.dockerImages;
  if (entries !== undefined) return resolveDockerArchive(archive, entries, architecture);
  return err(
    bundleDefects.notImageArchive(
      manifest === undefined
        ? "it has neither manifest.json nor oci-layout at its top level"
        : "its manifest.json is not a list of images",
    ),
  );
}

function withProblems(image: BundledImage, defect: AppError | undefined, ociDigest?: string): BundledImage {
  if (defect !== undefined) return { ...image, defect };
  const nameProblems = findImageNameProblems(image.names, ociDigest);
  return nameProblems.length === 0 ? image : { ...image, nameProblems };
}

function resolveDockerArchive(
  { files, symlinks }: ScannedArchive,
  entries: readonly DockerImageEntry[],
  architecture: string,
): ResolvedImages {
  const linked = new Map<string, ArchiveBlob>();
  const find = (path: string): ArchiveBlob | undefined => linked.get(path) ?? files.get(path);
  for (const [path, target] of symlinks) {
    const blob = find(target);
    if (blob === undefined) return err(bundleDefects.missing("layer", `${target}, which ${path} links to`));
    linked.set(path, blob);
  }
  const images: BundledImage[] = [];
  for (const { config: configPath, repotags: names = [], layers = [] } of entries) {
    const owner = ` of image ${formatImageName({ names })}`;
    if (find(configPath) === undefined) return err(bundleDefects.missing("configuration", configPath + owner));
    const config = find(configPath)?.metadata;
    if (config === undefined) return err(bundleDefects.corrupt(`the configuration${owner} is not valid JSON`));
    const missing = layers.find((path) => find(path) === undefined);
    if (missing !== undefined) return err(bundleDefects.missing("layer", missing + owner));
    const image = { names, platforms: [formatPlatform(config)] };
    const diffIds = config.rootfs?.diff_ids ?? [];
    // The configuration has the digests of uncompressed layers only.
    const changed = layers.find((path, at) => find(path)?.isCompressed === false && find(path)?.digest !== diffIds[at]);
    const findDefect = (): AppError | undefined => {
      if (names.length === 0) return bundleDefects.noTag();
      if (rankPlatform(config, architecture) < 0) return bundleDefects.wrongArchitecture(image.platforms, architecture);
      if (diffIds.length > layers.length) return bundleDefects.missing("layer", diffIds[layers.length] ?? "");
      return changed === undefined ? undefined : bundleDefects.corrupt(`layer ${changed} does not match its digest`);
    };
    images.push(withProblems(image, findDefect()));
  }
  return ok(images);
}

export const formatImageName = ({ names }: Pick<BundledImage, "names">): string => names[0] ?? "<none>";

/** Attestations and signatures are stored like images, but nothing runs them. */
const isAttachment = ({ platform, annotations }: Descriptor): boolean =>
  platform?.os === "unknown" || annotations?.["io.containerd.manifest.subject"] !== undefined;

const nameOf = ({ annotations }: Descriptor): string =>
  annotations?.["io.containerd.image.name"] || annotations?.["org.opencontainers.image.ref.name"] || "";

function resolveOciLayout({ files }: ScannedArchive, architecture: string): ResolvedImages {
  const index = files.get("index.json");
  if (index === undefined) return err(bundleDefects.missing("file", "index.json"));
  if (index.metadata === undefined) return err(bundleDefects.corrupt("index.json is not valid JSON"));
  // containerd finds a blob by the hash of its content, whatever the file is called.
  const blobs = new Map([...files.values()].map((blob) => [blob.digest, blob]));
  const descriptors = (index.metadata.manifests ?? []).filter((each) => !isAttachment(each));
  const targets = new Map(descriptors.map((each) => [each.digest, { descriptor: each, names: [] as string[] }]));
  // If several entries have the same name, the last one gets it.
  for (const [name, digest] of new Map(descriptors.map((each) => [nameOf(each), each.digest])))
    if (name !== "") targets.get(digest)?.names.push(name);
  return ok(
    [...targets.values()].map(({ descriptor, names }) => {
      const image = { names, platforms: listPresentPlatforms(blobs, descriptor) };
      if (names.length === 0) return withProblems(image, bundleDefects.noTag());
      if (!names.some(isFullName)) return withProblems(image, bundleDefects.incompleteName());
      const defect = findOciImageDefect({ blobs, files, architecture }, descriptor, image.platforms);
      return withProblems(image, defect, descriptor.digest);
    }),
  );
}

function listPresentPlatforms(blobs: BlobsByDigest, root: Descriptor): readonly string[] {
  const platforms = new Set<string>();
  // Iterating over a Map also visits the entries that are added on the way, and each digest only once.
  const reached = new Map([[root.digest, root]]);
  for (const { digest, platform } of reached.values()) {
    const { manifests = [], config } = blobs.get(digest)?.metadata ?? {};
    for (const child of manifests) if (!isAttachment(child)) reached.set(child.digest, child);
    const settings = config && blobs.get(config.digest)?.metadata;
    if (settings?.rootfs !== undefined) platforms.add(formatPlatform(platform ?? settings));
  }
  return [...platforms];
}

/** Returns the entry of an index that containerd runs. It never falls back to another if that one is missing. */
function selectManifest(manifests: readonly Descriptor[], architecture: string): Descriptor | undefined {
  const rank = ({ platform }: Descriptor): number =>
    platform === undefined ? Number.MAX_SAFE_INTEGER : rankPlatform(platform, architecture);
  return manifests.filter((each) => rank(each) >= 0).toSorted((a, b) => rank(a) - rank(b))[0];
}

interface OciLayout extends Pick<ScannedArchive, "files"> {
  readonly blobs: BlobsByDigest;
  readonly architecture: string;
}

function findOciImageDefect(
  { blobs, files, architecture }: OciLayout,
  root: Descriptor,
  platforms: readonly string[],
): AppError | undefined {
  const wrongArchitecture = bundleDefects.wrongArchitecture(platforms, architecture);
  const missingOrCorrupt = (part: "layer" | "manifest" | "configuration", { digest }: Descriptor): AppError =>
    files.has(`blobs/${digest.replace(":", "/")}`)
      ? bundleDefects.corrupt(`${part} ${digest} does not match its digest`)
      : bundleDefects.missing(part, digest);

  let selected = selectManifest([root], architecture);
  while (selected !== undefined) {
    const entries = blobs.get(selected.digest)?.metadata?.manifests;
    if (entries === undefined) break;
    selected = selectManifest(entries, architecture);
  }
  if (selected === undefined) return wrongArchitecture;
  if (!blobs.has(selected.digest))
    return platforms.length > 0 ? wrongArchitecture : missingOrCorrupt("manifest", selected);
  const { config, layers = [] } = blobs.get(selected.digest)?.metadata ?? {};
  if (config === undefined) return bundleDefects.notImage();
  if (!blobs.has(config.digest)) return missingOrCorrupt("configuration", config);
  const settings = blobs.get(config.digest)?.metadata;
  if (settings?.rootfs === undefined) return bundleDefects.notImage();
  if (selected.platform === undefined && settings.architecture && rankPlatform(settings, architecture) < 0)
    return wrongArchitecture;
  const missing = layers.find(({ digest }) => !blobs.has(digest));
  return missing && missingOrCorrupt("layer", missing);
}
