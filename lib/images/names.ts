/**
 * Finds the names in a bundle by which a pod gets no image, or possibly the wrong one. containerd imports such an image
 * without an error, so a node accepts the bundle and only warns.
 */
import { formatNameList } from "../core/name-list.ts";
import type { BundledImage, BundledName, ImageNameProblem } from "./model.ts";

const MAX_LISTED_NAMES = 4;
const DIGEST_HINT =
  "save it as NAME@sha256:DIGEST, for example with `k0s airgap bundle-artifacts -o FILE NAME@sha256:DIGEST`";

/** crane stores an image under this tag if it was pulled by its digest. */
const CRANE_PLACEHOLDER = ":i-was-a-digest";

export const withoutImageTag = (image: string): string => image.replace(/(:[^:/@]+)?(@.*)?$/, "");

/** Returns the name that containerd looks up for a pod. It drops the tag of a reference that also has a digest. */
export const toLookupName = (image: string): string => image.replace(/:[^:/@]+(?=@)/, "");

/**
 * containerd stores a name from an OCI layout as it is, but expands a pod's `nginx` to `docker.io/library/nginx:latest`
 * before it looks for the image. A shorter name in the bundle therefore never matches.
 */
export const isFullName = (name: string): boolean =>
  /^(localhost|[^/]*[.:A-Z][^/]*)\/.+[:@]/.test(name) && !/^docker\.io\/[^/]+$|^index\.docker\.io\//.test(name);

type NameFault = Omit<ImageNameProblem, "names">;

function findFault(name: string, stored: ReadonlySet<string>, ociDigest: string | undefined): NameFault | undefined {
  if (name.endsWith(CRANE_PLACEHOLDER)) {
    const message = "crane replaced the digest with this tag, so a pod that pins the digest does not find the image";
    return { code: "no-tag", message, hint: DIGEST_HINT };
  }
  // containerd converts the names in the output of `docker save` to the form that it looks up.
  if (ociDigest === undefined) return undefined;
  if (!isFullName(name)) {
    const message = "a pod cannot refer to this name, because it lacks its registry, repository or tag";
    return { code: "no-tag", message, hint: "store the image under its full name" };
  }
  if (!stored.has(toLookupName(name))) {
    const message = "the name has both a tag and a digest, so a pod finds the image by neither";
    return { code: "no-tag", message, hint: DIGEST_HINT };
  }
  if (name.includes("@sha256:") && !name.endsWith(`@${ociDigest}`)) {
    const message = `the image has the digest ${ociDigest}, so a pod may get another image than it pins`;
    return { code: "other-digest", message, hint: DIGEST_HINT };
  }
  return undefined;
}

/** `ociDigest` is the digest of an image in an OCI layout. The output of `docker save` has none. */
export function findImageNameProblems(names: readonly string[], ociDigest?: string): readonly ImageNameProblem[] {
  const stored = new Set(names);
  const faults = names.flatMap((name) => {
    const fault = findFault(name, stored, ociDigest);
    return fault === undefined ? [] : { names: [name], ...fault };
  });
  const others = names.filter((name) => findFault(name, stored, ociDigest) === undefined);
  // A second tag, or a copy for another registry, keeps the last part of the name.
  const lastParts = new Set(others.map((name) => withoutImageTag(name).split("/").at(-1)));
  if (lastParts.size <= 1) return faults;
  const shared: ImageNameProblem = {
    names: others,
    code: "shared-image",
    message: "one image has these unrelated names, so some pods may get the wrong image",
    hint: "if they should be different images, save them again; podman needs `podman save -m` for that",
  };
  return [...faults, shared];
}

export const findNameProblem = ({ nameProblems = [] }: BundledImage, name: string): ImageNameProblem | undefined =>
  nameProblems.find(({ names }) => names.includes(name));

export const formatNameProblem = ({ names, message, hint }: ImageNameProblem): string =>
  `image ${formatNameList(names, MAX_LISTED_NAMES)}: ${message}; ${hint}`;

/** Lists the names of the images that a node can run, in the order of their import. */
export const listBundledNames = (images: readonly BundledImage[]): readonly BundledName[] =>
  images.flatMap((image) =>
    (image.defect === undefined ? image.names : []).map((name) => {
      const problem = findNameProblem(image, name);
      return { name, ...(problem && { problem }) };
    }),
  );
