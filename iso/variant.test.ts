import { expect, test } from "bun:test";
import { resolveImageVariant, type VariantOptions } from "./variant.ts";

const resolve = (options: Partial<VariantOptions>) =>
  resolveImageVariant({
    name: undefined,
    packages: [],
    keptModules: [],
    hasAddedFiles: false,
    hasBackports: false,
    isRelease: false,
    ...options,
  });
const nameOf = (options: Partial<VariantOptions>) => {
  const variant = resolve(options);
  return variant.ok ? variant.value?.name : variant.error.message;
};

test("added files make a variant of a release, but not of a development image", () => {
  expect([nameOf({}), nameOf({ isRelease: true }), nameOf({ hasAddedFiles: true })]).toEqual([
    undefined,
    undefined,
    undefined,
  ]);
  expect(nameOf({ hasAddedFiles: true, isRelease: true })).toStartWith("custom-");
});

test("a variant without a name is named after its additions, in any order", () => {
  const name = nameOf({ packages: ["htop", "tcpdump"] });
  expect(nameOf({ packages: ["tcpdump", "htop", "htop"] })).toBe(name);
  expect(nameOf({ packages: ["htop"] })).not.toBe(name);
  expect(nameOf({ packages: ["htop", "tcpdump"], keptModules: ["sound"] })).not.toBe(name);
  expect(nameOf({ name: "shop", packages: ["htop"] })).toBe("shop");
});

test("an image with the backports kernel is another variant than the same image without it", () => {
  const options: Partial<VariantOptions>[] = [{}, { name: "gpu" }, { name: "shop", packages: ["htop"] }];
  expect(options.map((each) => nameOf({ ...each, hasBackports: true }))).toEqual([
    "backports",
    "gpu-backports",
    "shop-backports",
  ]);
});

test.each<[Partial<VariantOptions>, string]>([
  [{ name: "Shop", packages: ["htop"] }, "--variant Shop: use"],
  [{ name: "stock", packages: ["htop"] }, "--variant stock: use"],
  [{ name: "gpus" }, "adds nothing; use gpu"],
  [{ name: "backports" }, "use --backports"],
  [{ name: "gpu", packages: ["htop"] }, "choose another name and add --package firmware-amd-graphics"],
  [{ packages: ["htop,tcpdump"] }, "repeat the option"],
  [{ packages: ["mdadm-"] }, "--package mdadm-: expected"],
])("refuses %j", (options, message) => {
  expect(resolve(options)).toMatchObject({ error: { message: expect.stringContaining(message) } });
});
