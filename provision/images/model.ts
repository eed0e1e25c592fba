/** Image bundles (docs/images.md). A file has the bundle's hash in its name, and gets that name only once it was found to be so. */
import type { Document } from "../../config/document.ts";
import { K0S_DATA } from "../../k0s/paths.ts";
import { fail } from "../../lib/core/app-error.ts";

export interface Bundle {
  readonly name: string;
  readonly sha256: string;
}

export type NamedBundle = NonNullable<Document["images"]>[number];

export const LARGEST_IMAGES_BYTES = 32 * 1024 ** 3;

/** What is on its way: on the filesystem of k0s's images, so that a rename puts it there, and out of k0s's sight. */
export const INCOMING = `${K0S_DATA}/incoming-images`;

/** `tar` is whole; `part` is being pushed, and `fetch` is being fetched for a document. */
export type Ending = "tar" | "part" | "fetch";

export const pathIn = (folder: string, { name, sha256 }: Bundle, ending: Ending = "tar"): string =>
  `${folder}/${name}-${sha256}.${ending}`;

/** Undefined for a file that is not ours. */
export function bundleOfFile(file: string): (Bundle & { readonly ending: Ending }) | undefined {
  const [, name, sha256, ending] = /^([a-z0-9-]+)-([0-9a-f]{64})\.(tar|part|fetch)$/.exec(file) ?? [];
  return name === undefined || sha256 === undefined ? undefined : { name, sha256, ending: ending as Ending };
}

export const isSameBundle = (a: Bundle, b: Bundle): boolean => a.name === b.name && a.sha256 === b.sha256;

export const TAR_HEADER_BYTES = 512;

/** `start`: the first bytes of a file. */
export const isTar = (start: Uint8Array): boolean => String.fromCharCode(...start.subarray(257, 262)) === "ustar";

export const notTar = (what: string) =>
  fail("not-tar", `${what} is no plain tar`, { hint: "decompress it, if it is compressed" });

/** Only k0s's worker imports bundles. */
export const bundlesOf = ({ role, images = [] }: Partial<Pick<Document, "role" | "images">>): readonly NamedBundle[] =>
  role === "controller" ? [] : images;
