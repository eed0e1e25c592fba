import { afterAll, expect, test } from "bun:test";
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { findTestFiles, parseTestFile } from "./files.ts";

const repository = mkdtempSync(join(tmpdir(), "corium-files-"));
afterAll(() => rmSync(repository, { recursive: true, force: true }));

test("finding test files works while a build removes directories from out/", async () => {
  const expected = ["a.test.ts", "room/wing/b.test.ts"];
  for (const path of [...expected, "room/b.ts", "out/c.test.ts", "node_modules/d.test.ts", ".hidden/e.test.ts"])
    await Bun.write(join(repository, path), "");
  const work = join(repository, "out/work");
  for (let index = 0; index < 600; index += 1) mkdirSync(join(work, `${index}/usr`), { recursive: true });
  const removing = Bun.spawn(["rm", "-r", work]);
  do {
    expect(findTestFiles(repository).map(({ path }) => path)).toEqual(expected);
    await Bun.sleep(1);
  } while (removing.exitCode === null);
});

test.each([
  ["a.test.ts", "", { kind: "fast", needs: [], isMixed: false }],
  ["a.test.ts", "// needs: root, mdadm\n", { kind: "system", needs: ["root", "mdadm"], isMixed: false }],
  ["a.test.ts", '  testNeeding(\n["age", "wg"], "x")', { kind: "system", needs: ["age", "wg"], isMixed: true }],
  ["a.vm.test.ts", "", { needsImage: true, isVmCluster: false }],
  ["a.vm.test.ts", "// needs: a real k0s to run pods\n", { needsImage: false, isVmCluster: true }],
  ["test/crash/a.test.ts", "", { kind: "system", needs: [], isMixed: false }],
  ["test/s3/a.test.ts", 'testNeeding(["age"])', { kind: "system", needs: ["S3 server", "age"], isMixed: false }],
])("finds what %s needs in %j", (path, text, expected) => expect(parseTestFile(path, text)).toMatchObject(expected));

test("refuses a budget of more than 90 minutes", () => {
  expect(() => parseTestFile("a.vm.test.ts", "// budget: 5401 s")).toThrow("split it");
});
