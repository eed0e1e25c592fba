/** API types for container image bundles. */

/** A bundle of container images on the node. */
export interface ImageBundleAnswer {
  readonly name: string;
  /** The hash of the file as it was supplied, before any decompression. */
  readonly sha256: string;
  /** The size of the file on the node. A bundle that is `in-place` has been decompressed. */
  readonly sizeBytes: number;
  /**
   * `in-place`: the bundle is in the directory that k0s imports from. `waiting`: it is uploaded, but the node's
   * document does not list it yet. `partial`: the upload is incomplete.
   */
  readonly state: "in-place" | "waiting" | "partial";
  /** True if the node's current document lists this bundle. */
  readonly isNamed: boolean;
}

/**
 * A list of image bundles. `GET /v1/images` returns those on the node; `POST /v1/images/:name/remove` returns those it
 * removed.
 */
export interface ImagesAnswer {
  readonly bundles: readonly ImageBundleAnswer[];
  /** The architecture that images must be built for, such as `amd64`. */
  readonly architecture: string;
  /** A document finds a bundle by its hash alone. */
  readonly findsByHash: true;
}

export interface OfferImagesBody {
  readonly sha256: string;
  readonly sizeBytes: number;
  readonly tarBytes?: number;
}

/** The progress of an image bundle upload, returned by `POST /v1/images/:name/offer` and `PUT /v1/images/:name`. */
export interface PushAnswer {
  /** The number of bytes that the node has received. Start the next chunk at this offset. */
  readonly reached: number;
  readonly state: ImageBundleAnswer["state"];
}
