/**
 * The release index: the releases that an upgrade source offers, and the period for which that list is valid
 * (docs/guides/automatic-upgrades.md).
 */
import * as z from "zod";
import { parseJson } from "../core/json.ts";
import { type ReleaseMetadata, releaseSchema } from "./model.ts";

/** The file name of the release index, in the same directory as the bundles. */
export const RELEASE_INDEX_FILE = "index.json";
/** The size limit of a release index, which is enough for more than a thousand releases. */
export const MAX_RELEASE_INDEX_BYTES = 1024 * 1024;

export interface IndexedRelease extends ReleaseMetadata {
  /** The bundle's file name, in the same directory as the index. */
  readonly file: string;
  /** The SHA-256 of that file, with which cctl checks it before a node can. Earlier releases do not write it. */
  readonly sha256?: string | undefined;
}

export interface ReleaseIndex {
  readonly format: 1;
  /** The issue time, which orders a source's indexes. A node never accepts an index older than its last one. */
  readonly issuedAt: string;
  readonly expiresAt: string;
  readonly releases: readonly IndexedRelease[];
}

/**
 * Matches a plain bundle file name. Paths and URLs are not allowed, so an index can only refer to its own directory.
 */
export const UPGRADE_BUNDLE_FILE_NAME_PATTERN = /^[A-Za-z0-9][A-Za-z0-9._+-]*\.raucb$/;

export const releaseIndexSchema = z.object({
  format: z.literal(1),
  issuedAt: z.iso.datetime(),
  expiresAt: z.iso.datetime(),
  releases: z.array(
    releaseSchema.extend({ file: z.string().regex(UPGRADE_BUNDLE_FILE_NAME_PATTERN), sha256: z.string().optional() }),
  ),
});

/** The last release index that a node accepted, reduced to the releases that were newer than its own. */
export interface CachedReleaseIndex extends ReleaseIndex {
  readonly source: string;
  readonly fetchedAt: string;
}

const cachedSchema = releaseIndexSchema.extend({ source: z.string(), fetchedAt: z.iso.datetime() });

export const parseCachedReleaseIndex = (text: string | undefined): CachedReleaseIndex | undefined =>
  cachedSchema.safeParse(parseJson(text ?? "")).data;

/**
 * Returns the URL of a file in the directory `source`, which may or may not end in a slash. It has no query, so it is
 * safe to show and to store, and it stays the same when a token in the query is replaced.
 */
export function buildReleaseFileUrl(source: string, file: string): string {
  const { origin, pathname } = new URL(source);
  return `${origin}${pathname.replace(/\/$/, "")}/${encodeURIComponent(file)}`;
}

/** Returns the URL to download a file from. It has the query of `source`, which may hold a token, so never show it. */
export const buildReleaseDownloadUrl = (source: string, file: string): string =>
  buildReleaseFileUrl(source, file) + new URL(source).search;
