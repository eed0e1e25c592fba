import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, rmSync, truncateSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { createRealHost } from "../../lib/host/real.ts";
import { unwrap } from "../../test/support/unwrap.ts";
import { measureDiskUse } from "./measure.ts";

const host = createRealHost({ path: process.env["PATH"] ?? "" });
const root = mkdtempSync(`${tmpdir()}/measure-`);
afterAll(() => rmSync(root, { recursive: true, force: true }));

test("notices a sparse file of less than 1 MiB, because a volume may have thousands", async () => {
  writeFileSync(`${root}/series`, "");
  expect(unwrap(await measureDiskUse(host, root)).isSparse).toBe(false);
  truncateSync(`${root}/series`, 128 * 1024);
  expect(unwrap(await measureDiskUse(host, root)).isSparse).toBe(true);
});
