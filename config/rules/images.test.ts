import { expect, test } from "bun:test";
import { renderImages } from "../../provision/images/render.ts";
import { ruleCases } from "../../test/support/rule-cases.ts";
import { ANY_TIME, parseDocument } from "../load.ts";

const HASH = "ab".repeat(32);
const entry = (name: string, more = "", sha256 = HASH): string => `{name: ${name}, sha256: ${sha256}, ${more}}`;
const having = (...entries: string[]): string => `role: single\nimages: [${entries.join(", ")}]\n`;

ruleCases([
  ["each of the three ways", having(entry("a", "seed: A_1.tar"), entry("b", "url: http://d.lan/b"), entry("c"))],
  ["two ways at once", having(entry("a", "seed: a.tar, url: http://d.lan/a")), "conflict images[0].url"],
  ["a name twice", having(entry("a"), entry("a")), "conflict images[1].name"],
  ["no hash", having("{name: a, seed: a.tar}"), "missing images[0].sha256"],
  ["a hash that was cut", having(entry("a", "", HASH.slice(1))), "value images[0].sha256"],
  ["a file in a folder", having(entry("a", "seed: ../a.tar")), "value images[0].seed"],
  ["a password in the address", having(entry("a", "url: 'http://u:p@d.lan/a'")), "value images[0].url"],
  ["too many", having(...Array.from({ length: 33 }, (_, at) => entry(`b${at}`))), "value images"],
  ["a controller", having(entry("a")).replace("single", "controller"), "no-effect images"],
  [
    "a k0s that pulls all the same",
    `${having(entry("a"))}k0s: {patch: {spec: {images: {default_pull_policy: Always}}}}\n`,
    "overruled k0s.patch.spec.images.default_pull_policy",
  ],
]);

test("order and the case of a hash mean nothing, and no bundle is no file", () => {
  const rendered = (text: string) => {
    const { document } = parseDocument(text, { nowMs: ANY_TIME });
    return document && renderImages(document);
  };
  const plain = rendered(having(entry("a"), entry("b")));
  expect(plain).toHaveLength(1);
  expect(rendered(having(entry("b", "", HASH.toUpperCase()), entry("a")))).toEqual(plain);
  for (const text of [having(), having(entry("a")).replace("single", "controller")]) expect(rendered(text)).toEqual([]);
});
