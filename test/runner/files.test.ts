import { afterAll, expect, test } from "bun:test";
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { findTestFiles } from "./files.ts";

const repository = mkdtempSync(join(tmpdir(), "corium-files-"));
afterAll(() => rmSync(repository, { recursive: true, force: true }));

test("the search for files died of a folder that the image's build removed from out/", async () => {
  const wanted = ["a.test.ts", "room/wing/b.test.ts"];
  for (const path of [...wanted, "room/b.ts", "out/c.test.ts", "node_modules/d.test.ts", ".hidden/e.test.ts"])
    await Bun.write(join(repository, path), "");
  const work = join(repository, "out/work");
  for (let at = 0; at < 600; at += 1) mkdirSync(join(work, `${at}/usr`), { recursive: true });
  const removing = Bun.spawn(["rm", "-r", work]);
  do {
    expect(findTestFiles(repository).map(({ path }) => path)).toEqual(wanted);
    await Bun.sleep(1);
  } while (removing.exitCode === null);
});
