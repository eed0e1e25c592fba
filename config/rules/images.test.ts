import { expect, test } from "bun:test";
import { renderImageBundleListFile } from "../../render/images.ts";
import { testRuleCases } from "../../test/support/rule-cases.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT, parseDocument } from "../load.ts";

const HASH = "ab".repeat(32);
const entry = (name: string, more = "", sha256 = HASH): string => `{name: ${name}, sha256: ${sha256}, ${more}}`;
const withImages = (...entries: string[]): string => `role: single\nimages: [${entries.join(", ")}]\n`;

testRuleCases([
  [
    "accepts bundles from seed media, a URL or an upload",
    withImages(entry("a", "seed: A_1.tar"), entry("b", "url: http://d.lan/b"), entry("c")),
  ],
  ["refuses both seed and url", withImages(entry("a", "seed: a.tar, url: http://d.lan/a")), "conflict images[0].url"],
  ["refuses duplicate names", withImages(entry("a"), entry("a")), "conflict images[1].name"],
  ["requires a hash", withImages("{name: a, seed: a.tar}"), "missing images[0].sha256"],
  ["refuses a truncated hash", withImages(entry("a", "", HASH.slice(1))), "value images[0].sha256"],
  ["refuses a seed file name with a directory", withImages(entry("a", "seed: ../a.tar")), "value images[0].seed"],
  ["refuses a password in the URL", withImages(entry("a", "url: 'http://u:p@d.lan/a'")), "value images[0].url"],
  ["refuses too many bundles", withImages(...Array.from({ length: 33 }, (_, at) => entry(`b${at}`))), "value images"],
  [
    "warns that bundles have no effect on a controller",
    withImages(entry("a")).replace("single", "controller"),
    "no-effect images",
  ],
  [
    "warns when the pull policy is Always",
    `${withImages(entry("a"))}k0s: {patch: {spec: {images: {default_pull_policy: Always}}}}\n`,
    "overruled k0s.patch.spec.images.default_pull_policy",
  ],
]);

test("renders the same file regardless of order and hash case, and no file without bundles", () => {
  const rendered = (text: string) => {
    const { document } = parseDocument(text, { nowMs: NOW_MS_FOR_APPLIED_DOCUMENT });
    return document && renderImageBundleListFile(document);
  };
  const plain = rendered(withImages(entry("a"), entry("b")));
  expect(plain).toHaveLength(1);
  expect(rendered(withImages(entry("b", "", HASH.toUpperCase()), entry("a")))).toEqual(plain);
  for (const text of [withImages(), withImages(entry("a")).replace("single", "controller")])
    expect(rendered(text)).toEqual([]);
});
