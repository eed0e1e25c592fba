import { expect, test } from "bun:test";
import { PLANNING_FINDING_CODES } from "./finding-codes.ts";

test("the catalogue lists every finding code that the planners use", async () => {
  const root = `${import.meta.dir}/../..`;
  // `restoreUnfitError` takes a field path first, not a code.
  const pattern =
    /(?:code: |\b(?!restoreUnfit)\w*(?:[eE]rror|[wW]arning|[rR]efus|[iI]ncomplete|Finding)\w*\(\s*)"([a-z][a-z0-9-]+)"/g;
  const usedCodes = new Set<string>();
  for (const directory of ["provision", "render", "disks", "raid", "wireguard", "k0s"]) {
    for await (const file of new Bun.Glob("**/{*plan,*lint,*ownership,request}.ts").scan({
      cwd: `${root}/${directory}`,
    })) {
      const text = await Bun.file(`${root}/${directory}/${file}`).text();
      for (const [, code] of text.matchAll(pattern)) if (code !== undefined) usedCodes.add(code);
    }
  }
  expect(usedCodes.size).toBeGreaterThan(60);
  expect([...usedCodes].filter((code) => !Object.hasOwn(PLANNING_FINDING_CODES, code))).toEqual([]);
});
