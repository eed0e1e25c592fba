/**
 * Types and paths for image bundles (docs/guides/offline-images.md). A bundle's file name contains its hash, and a file gets its final
 * name only after that hash is verified. The hash is that of the file as it was supplied, even if the node then
 * decompresses it.
 */
import type { Document } from "../../config/document.ts";
import { fail } from "../core/app-error.ts";
import { formatTooLarge } from "../core/size.ts";

export interface ImageBundle {
  readonly name: string;
  readonly sha256: string;
}

export type DeclaredImageBundle = NonNullable<Document["images"]>[number];

export const MAX_IMAGE_BUNDLE_BYTES = 32 * 1024 ** 3;
/** A bundle takes up space three times: as the file, as containerd's copy, and as unpacked layers. */
export const IMAGE_BUNDLE_COPIES_ON_DISK = 3;

/**
 * The extension shows a bundle file's state: `tar` is complete, `part` is being pushed, and `fetch` is being fetched
 * for a document. The other two hold the tar data while a compressed file is being decompressed.
 */
export type ImageBundleFileExtension = "tar" | "part" | "fetch" | "part-unpacked" | "fetch-unpacked";

export const imageBundlePath = (
  directory: string,
  { name, sha256 }: ImageBundle,
  ending: ImageBundleFileExtension = "tar",
): string => `${directory}/${name}-${sha256}.${ending}`;

/** Parses a bundle's file name. Returns undefined for a file that Corium did not create. */
export function parseImageBundleFileName(
  file: string,
): (ImageBundle & { readonly ending: ImageBundleFileExtension }) | undefined {
  const [, name, sha256, ending] = /^([a-z0-9-]+)-([0-9a-f]{64})\.(tar|(?:part|fetch)(?:-unpacked)?)$/.exec(file) ?? [];
  return name === undefined || sha256 === undefined
    ? undefined
    : { name, sha256, ending: ending as ImageBundleFileExtension };
}

export const isSameImageBundle = (a: ImageBundle, b: ImageBundle): boolean =>
  a.name === b.name && a.sha256 === b.sha256;

export const imageBundleTooLargeFailure = (subject: string, sizeBytes: number) =>
  fail("too-large", formatTooLarge(subject, sizeBytes, MAX_IMAGE_BUNDLE_BYTES), {
    hint: "split the images into several bundles",
  });

/** A pure controller gets no bundles, because only the k0s worker imports them. */
export const listImageBundlesToImport = ({
  role,
  images = [],
}: Partial<Pick<Document, "role" | "images">>): readonly DeclaredImageBundle[] => (role === "controller" ? [] : images);

/** Lists the bundles that the node cannot fetch by itself. */
export const listImageBundlesToUpload = (
  document: Partial<Pick<Document, "role" | "images">>,
): readonly ImageBundle[] =>
  listImageBundlesToImport(document).filter(({ url, seed }) => url === undefined && seed === undefined);
