/** Image bundles, as they go over the wire. */

export interface ImageBundleAnswer {
  readonly name: string;
  readonly sha256: string;
  readonly sizeBytes: number;
  /** `in-place`: where k0s imports it. `waiting`: for a document that names it. `partial`: a push that has not ended. */
  readonly state: "in-place" | "waiting" | "partial";
  /** The document that the node runs names it. */
  readonly isNamed: boolean;
}

/** GET /v1/images; and what POST /v1/images/:name/remove has removed. */
export interface ImagesAnswer {
  readonly bundles: readonly ImageBundleAnswer[];
}

/** POST /v1/images/:name/offer and PUT /v1/images/:name. */
export interface PushAnswer {
  /** How many bytes the node has: the next part begins there. */
  readonly reached: number;
  readonly state: ImageBundleAnswer["state"];
}
