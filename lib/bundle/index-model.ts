/** The index: which releases a source offers, since when and until when (docs/automatic-upgrades.md). */
import * as z from "zod";
import { parseJson } from "../core/json.ts";
import { type Release, releaseSchema } from "./model.ts";

/** Its name in the folder of the bundles. */
export const INDEX_FILE = "index.json";
/** Room for more than a thousand releases. */
export const MAX_INDEX_BYTES = 1024 * 1024;

export interface Listed extends Release {
  /** The name of its bundle, in the folder of the index. */
  readonly file: string;
}

export interface ReleaseIndex {
  readonly format: 1;
  /** Orders the indexes of one source: a node never goes back to an earlier one. */
  readonly issuedAt: string;
  readonly expiresAt: string;
  readonly releases: readonly Listed[];
}

/** No path and no URL: an index leads nowhere but into its own folder. */
export const BUNDLE_NAME = /^[A-Za-z0-9][A-Za-z0-9._+-]*\.raucb$/;

export const indexSchema = z.object({
  format: z.literal(1),
  issuedAt: z.iso.datetime(),
  expiresAt: z.iso.datetime(),
  releases: z.array(releaseSchema.extend({ file: z.string().regex(BUNDLE_NAME) })),
});

/** What a node keeps of the last index that it accepted: of the releases only those that were newer than its own. */
export interface KeptIndex extends ReleaseIndex {
  readonly source: string;
  readonly fetchedAt: string;
}

const keptSchema = indexSchema.extend({ source: z.string(), fetchedAt: z.iso.datetime() });

export const parseKeptIndex = (text: string | undefined): KeptIndex | undefined =>
  keptSchema.safeParse(parseJson(text ?? "")).data;

/** A file in the folder that `source` names, with or without a slash at its end. */
export function urlIn(source: string, file: string): string {
  const { origin, pathname } = new URL(source);
  return `${origin}${pathname.replace(/\/$/, "")}/${encodeURIComponent(file)}`;
}
