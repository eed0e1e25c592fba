import { afterAll, expect, test } from "bun:test";
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { findTestFiles } from "./files.ts";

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
