import { afterAll, expect } from "bun:test";
import { mkdirSync, mkdtempSync, rmSync, statSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { testNeeding } from "../../test/runner/needs.ts";
import { chownToSudoUser } from "./sudo-user.ts";

const top = mkdtempSync(join(tmpdir(), "corium-sudo-"));
afterAll(() => rmSync(top, { recursive: true }));

testNeeding(["root"], "gives a directory to the user who ran sudo, without following links out of it", () => {
  const [store, key, outside] = [join(top, "store"), join(top, "store/key"), join(top, "outside")];
  mkdirSync(store);
  for (const file of [key, outside]) writeFileSync(file, "");
  symlinkSync(outside, join(store, "link"));
  const owners = (): number[] => [store, key, outside].map((path) => statSync(path).uid);
  const sudo = { SUDO_UID: "1234", SUDO_GID: "1234" };
  chownToSudoUser([store], { isRecursive: true }, {});
  expect(owners()).toEqual([0, 0, 0]);
  chownToSudoUser([store, join(top, "absent")], { isRecursive: false }, sudo);
  expect(owners()).toEqual([1234, 0, 0]);
  chownToSudoUser([store], { isRecursive: true }, sudo);
  expect(owners()).toEqual([1234, 1234, 0]);
});
