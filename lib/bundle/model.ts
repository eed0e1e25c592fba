/** What a release says of itself: in its image, and signed in its bundle. Later releases only add fields. */
import { valid } from "semver";
import { z } from "zod";

/** In the image. */
export const RELEASE_FILE = "/usr/share/corium/release.json";
/** The certificates whose bundles the image takes, PEM. */
export const KEYRING_FILE = "/usr/share/corium/keyring.pem";

const version = z.string().refine((text) => valid(text) === text);
const count = z.int().nonnegative();

/** All that an image can know of itself: its hash and size are those of a file that holds this. */
export const ownReleaseSchema = z.object({
  version,
  /** The oldest release that may be upgraded to this one. */
  minFrom: version,
  architecture: z.string(),
  /** RAUC's word for the machines that a bundle is for: development builds have another than releases. */
  compatible: z.string(),
  /** As `k0s version` prints it. */
  k0sVersion: z.string(),
  renderVersion: count,
  stateSchema: count,
});

export const releaseSchema = ownReleaseSchema.extend({
  /** The dm-verity root hash. */
  digest: z.string().regex(/^[0-9a-f]{64}$/),
  hashOffsetBytes: count,
  /** What it needs of the two partitions of a slot. */
  rootBytes: count,
  bootBytes: count,
});

export type OwnRelease = Readonly<z.output<typeof ownReleaseSchema>>;
export type Release = Readonly<z.output<typeof releaseSchema>>;

/** A release that is on a disk. */
export type Installed = OwnRelease & Pick<Release, "digest">;

export interface Manifest {
  readonly release: Release;
  /** JSON Schema of the document, without its explanations. */
  readonly documentSchema: Readonly<Record<string, unknown>>;
}

export const compatibleOf = (architecture: string, isRelease: boolean): string =>
  isRelease ? `corium-${architecture}` : `corium-development-${architecture}`;

/** 36 of `v1.36.4+k0s.1`; undefined for an image without k0s. */
export function k0sMinorOf(k0sVersion: string): number | undefined {
  const minor = /^v1\.(\d+)\./.exec(k0sVersion)?.[1];
  return minor === undefined ? undefined : Number(minor);
}

/** How many minor versions of k0s lie between two releases; negative when `to` has the older one. */
export function k0sStep(from: Pick<Release, "k0sVersion">, to: Pick<Release, "k0sVersion">): number {
  const [before, after] = [k0sMinorOf(from.k0sVersion), k0sMinorOf(to.k0sVersion)];
  return before === undefined || after === undefined ? 0 : after - before;
}
