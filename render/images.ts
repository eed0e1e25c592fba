/** This file holds the document's `images`: the list of bundles that the node must have. */
import type { Document } from "../config/document.ts";
import { parseJson } from "../lib/core/json.ts";
import type { RenderedFile } from "../lib/core/rendered.ts";
import { listImageBundlesToImport, type DeclaredImageBundle } from "../lib/images/bundle.ts";

export const IMAGE_BUNDLE_LIST_PATH = "/etc/corium/images.json";

export function renderImageBundleListFile(document: Document): readonly RenderedFile[] {
  const bundles = listImageBundlesToImport(document)
    .map(({ name, sha256, seed, url }) => ({ name, sha256, seed, url }))
    .toSorted((a, b) => (a.name < b.name ? -1 : 1));
  return bundles.length === 0
    ? []
    : [{ path: IMAGE_BUNDLE_LIST_PATH, mode: 0o600, content: `${JSON.stringify(bundles, null, 2)}\n` }];
}

export function parseImageBundleList(text = ""): readonly DeclaredImageBundle[] {
  const list = parseJson(text);
  return Array.isArray(list) ? list.filter((entry) => typeof entry?.name === "string") : [];
}
