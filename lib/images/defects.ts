/** The reasons why an image bundle, or one image in it, is unusable. The codes are the API's reason codes. */
import { type AppError, appError } from "../core/app-error.ts";

const CREATE_HINT =
  "create the bundle with `docker save`, `ctr images export` or `k0s airgap bundle-artifacts`, not with `docker export`";
const COPY_HINT = "copy or create the bundle again, and check that the disk is not full";

export const bundleDefects = {
  notTar: (format?: string): AppError =>
    appError("not-tar", `not an image archive: the file is ${format ?? "not a tar archive"}`, {
      hint: format === undefined ? CREATE_HINT : "unpack it first; a bundle may be compressed only with gzip or zstd",
    }),
  compressedTwice: (outer: string, inner: string): AppError =>
    appError("not-tar", `not an image archive: the file is compressed twice, with ${inner} and then with ${outer}`, {
      hint: `decompress it once with \`${outer} -d\`, and use the result`,
    }),
  notImageArchive: (reason: string): AppError =>
    appError("not-image-archive", `not an image archive: ${reason}`, { hint: CREATE_HINT }),
  notImage: (): AppError => appError("not-image-archive", "not a container image", { hint: CREATE_HINT }),
  truncated: (sizeBytes: number): AppError =>
    appError("truncated", `truncated: the file ends unexpectedly after ${sizeBytes} bytes`, { hint: COPY_HINT }),
  corrupt: (reason: string): AppError => appError("corrupt", `corrupt: ${reason}`, { hint: COPY_HINT }),
  zstdWindow: (): AppError =>
    appError("too-large", "the zstd window is larger than the limit of 128 MiB", {
      hint: "compress the bundle again without --long, or with at most --long=27",
    }),
  noTag: (): AppError =>
    appError("no-tag", "no tag, so a pod cannot refer to it", {
      hint: "save images by name instead of by ID: docker save REPOSITORY:TAG",
    }),
  incompleteName: (): AppError =>
    appError("no-tag", "no tag that a pod can refer to, because the name lacks its registry, repository or tag", {
      hint: "store the image under its full name, such as docker.io/library/nginx:1.27",
    }),
  wrongArchitecture: (platforms: readonly string[], architecture: string): AppError =>
    appError(
      "wrong-architecture",
      `wrong architecture: built for ${platforms.join(", ") || "another platform"}, not for linux/${architecture}`,
      { hint: `pull or build the images with --platform linux/${architecture}, then create the bundle again` },
    ),
  missing: (part: "layer" | "manifest" | "configuration" | "file", name: string): AppError =>
    appError("missing-layer", `missing ${part} ${name}`, {
      hint: "pull the images again so that all their layers are present, then create the bundle again",
    }),
};
