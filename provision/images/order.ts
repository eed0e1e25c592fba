/**
 * Ensures that the newest bundle wins when bundles share an image tag. At every start k0s imports all entries of its
 * directory in name order, and the last import of a tag wins. A bundle whose name sorts too early therefore gets a
 * numbered symbolic link that sorts after all files, so that k0s imports it once more. Bundles are never renamed,
 * because k0s would unpin their images.
 */
import { K0S_IMAGES_DIR } from "../../k0s/paths.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import {
  type ImageBundle,
  parseImageBundleFileName,
  isSameImageBundle,
  imageBundlePath,
} from "../../lib/images/bundle.ts";

/** Links are numbered up and down from here, and always have nine digits. */
const MIDDLE_NUMBER = 500_000_000;

interface BundleFile extends ImageBundle {
  readonly path: string;
  readonly mtimeMs: number;
}

interface BundleLink extends ImageBundle {
  readonly path: string;
  readonly number: number;
}

/** The bundle files and ordering links in k0s's image directory, each sorted by name. */
interface ImageDirectory {
  readonly files: readonly BundleFile[];
  readonly links: readonly BundleLink[];
}

type AsyncResult = Promise<Result<void, AppError>>;

async function readDirectory(host: Host): Promise<Result<ImageDirectory, AppError>> {
  const listed = await host.files.list(K0S_IMAGES_DIR);
  if (!listed.ok) return listed.error.code === "ENOENT" ? ok({ files: [], links: [] }) : listed;
  const files: BundleFile[] = [];
  const links: BundleLink[] = [];
  for (const entry of listed.value) {
    const [, number, target = entry] = /^~(\d{9})-(.+)$/.exec(entry) ?? [];
    const [bundle, path] = [parseImageBundleFileName(target), `${K0S_IMAGES_DIR}/${entry}`];
    if (bundle?.ending !== "tar") continue;
    if (number !== undefined) {
      links.push({ ...bundle, path, number: Number(number) });
      continue;
    }
    const stat = await host.files.stat(path);
    if (!stat.ok) return stat;
    if (stat.value !== null) files.push({ ...bundle, path, mtimeMs: stat.value.mtimeMs });
  }
  return ok({ files, links });
}

const includes = (bundles: readonly ImageBundle[], bundle: ImageBundle): boolean =>
  bundles.some((each) => isSameImageBundle(each, bundle));

const addLink = (host: Host, bundle: ImageBundle, number: number): AsyncResult =>
  host.files.symlink(
    imageBundlePath(K0S_IMAGES_DIR, bundle),
    `${K0S_IMAGES_DIR}/~${number}-${bundle.name}-${bundle.sha256}.tar`,
  );

async function removeLinks(host: Host, links: readonly BundleLink[]): AsyncResult {
  for (const { path } of links) {
    const removed = await host.files.remove(path);
    if (!removed.ok) return removed;
  }
  return ok(undefined);
}

/**
 * Adds ordering links, by file age, for bundles that an earlier release left without any. Returns the resulting
 * directory contents.
 */
export async function repairImageBundleImportOrder(host: Host): Promise<Result<ImageDirectory, AppError>> {
  const read = await readDirectory(host);
  if (!read.ok) return read;
  const { files, links } = read.value;
  const byAge = files.filter((file) => !includes(links, file)).toSorted((a, b) => a.mtimeMs - b.mtimeMs);
  const firstMisplaced = byAge.findIndex(({ path }, index) => path < (byAge[index - 1]?.path ?? ""));
  if (firstMisplaced === -1) return read;
  // The newest is linked first, so that a repair that lost power continues with the same result.
  for (const [index, file] of byAge.slice(firstMisplaced).toReversed().entries()) {
    const linked = await addLink(host, file, (links[0]?.number ?? MIDDLE_NUMBER) - 1 - index);
    if (!linked.ok) return linked;
  }
  return readDirectory(host);
}

/** Links a bundle so that it is imported last. A running k0s imports the new link within seconds. */
async function linkLast(host: Host, bundle: ImageBundle, { links }: ImageDirectory): AsyncResult {
  const linked = await addLink(host, bundle, (links.at(-1)?.number ?? MIDDLE_NUMBER) + 1);
  const earlier = links.filter((link) => isSameImageBundle(link, bundle));
  return linked.ok ? removeLinks(host, earlier) : linked;
}

/**
 * Moves a verified bundle into k0s's directory as the newest. The link is created first, which is safe because k0s
 * skips dangling links.
 */
export async function installImageBundle(host: Host, from: string, bundle: ImageBundle): AsyncResult {
  const directory = await repairImageBundleImportOrder(host);
  if (!directory.ok) return directory;
  const stat = await host.files.stat(from);
  if (!stat.ok) return stat;
  const [to, mtimeMs] = [imageBundlePath(K0S_IMAGES_DIR, bundle), stat.value?.mtimeMs ?? 0];
  const { files, links } = directory.value;
  const sortsLast = links.length === 0 && files.every((file) => file.path < to && file.mtimeMs <= mtimeMs);
  const linked = sortsLast ? ok(undefined) : await linkLast(host, bundle, directory.value);
  return linked.ok ? host.files.rename(from, to) : linked;
}

/**
 * Makes an installed bundle the last to be imported, if one of `competitors` (by default any bundle) is imported after
 * it.
 */
export async function moveImageBundleToImportLast(
  host: Host,
  bundle: ImageBundle,
  competitors?: readonly ImageBundle[],
): AsyncResult {
  const directory = await repairImageBundleImportOrder(host);
  if (!directory.ok) return directory;
  const { files, links } = directory.value;
  const imports = [...files, ...links.filter((link) => includes(files, link))];
  const position = imports.findLastIndex((each) => isSameImageBundle(each, bundle));
  const isOverridden =
    position !== -1 && imports.slice(position + 1).some((each) => includes(competitors ?? files, each));
  return isOverridden ? linkLast(host, bundle, directory.value) : ok(undefined);
}

/** Removes the links of deleted bundles. It must not run while a bundle is being installed. */
export async function removeDanglingImageBundleLinks(host: Host): AsyncResult {
  const directory = await readDirectory(host);
  if (!directory.ok) return directory;
  const { files, links } = directory.value;
  const dangling = links.filter((link) => !includes(files, link));
  return removeLinks(host, dangling);
}
