import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import {
  compareDebianVersions,
  findBootloaderVersions,
  formatBootloaderVersions,
  isBootloaderOlder,
  parseBootloaderVersions,
} from "./loader-versions.ts";

/** In ascending order, as `dpkg --compare-versions` confirms. */
const ASCENDING = [
  "1.44~1+deb12u1+15.8-1~deb12u1",
  "1.47+15.8-1",
  "1.51~1+deb13u1+16.1-2~deb13u1",
  "1.51+16.1-2",
  "2.06-13+deb12u1",
  "2.12~rc1-12",
  "2.12",
  "2.12-9",
  "2.12-9a",
  "2.12-9+deb13u4",
  "2.12-9+deb13u10",
  "2.12-10",
  "2.12.1-1",
  "1:1.0-1",
];

test("orders Debian versions as dpkg does", () => {
  for (const [i, a] of ASCENDING.entries())
    for (const [j, b] of ASCENDING.entries())
      expect([a, b, compareDebianVersions(a, b)]).toEqual([a, b, Math.sign(i - j)]);
  expect(compareDebianVersions("0:2.06-0", "2.6")).toBe(0);
});

test("finds shim and GRUB among the image's packages, and reads its own record", () => {
  const versions = findBootloaderVersions("0.2.0", readFileSync(join(import.meta.dir, "../iso/packages.lock"), "utf8"));
  const debianVersion = expect.stringMatching(/^\d\S+$/);
  expect(versions).toEqual({ release: "0.2.0", shim: debianVersion, grub: debianVersion });
  expect(parseBootloaderVersions(formatBootloaderVersions(versions))).toEqual(versions);
});

test.each(["", "{", '{"release":"soon"}', '{"release":"0.2.0","shim":1}'])("ignores the invalid record %p", (text) => {
  expect(parseBootloaderVersions(text)).toBeUndefined();
});

test("a boot loader is older if its release, its shim or its GRUB is", () => {
  const installed = { release: "0.2.5", shim: "1.51", grub: "2.12-9" };
  expect(isBootloaderOlder({ ...installed, release: "0.2.4" }, installed)).toBe(true);
  expect(isBootloaderOlder({ ...installed, release: "0.3.0", shim: "1.47" }, installed)).toBe(true);
  expect(isBootloaderOlder({ ...installed, release: "0.3.0", grub: "2.12-8" }, installed)).toBe(true);
  expect(isBootloaderOlder(undefined, installed)).toBe(true);
  for (const other of [installed, { release: "0.3.0" }]) expect(isBootloaderOlder(other, installed)).toBe(false);
  expect(isBootloaderOlder(installed, undefined)).toBe(false);
});
