import { expect, test } from "bun:test";
import { PLANNING_FINDING_CODES } from "./finding-codes.ts";

test("the catalogue lists every finding code that the planners use", async () => {
  const root = `${import.meta.dir}/../..`;
  const pattern = /(?:code: |\b(?:error|warning|refusal|refuse|incomplete)\(\s*)"([a-z][a-z0-9-]+)"/g;
  const usedCodes = new Set<string>();
  for (const directory of ["provision", "provision/install", "provision/mirror", "disks", "raid", "wireguard", "k0s"]) {
    for await (const file of new Bun.Glob("{*plan,*lint,storage*,request}.ts").scan({ cwd: `${root}/${directory}` })) {
      const text = await Bun.file(`${root}/${directory}/${file}`).text();
      for (const [, code] of text.matchAll(pattern)) if (code !== undefined) usedCodes.add(code);
    }
  }
  expect(usedCodes.size).toBeGreaterThan(25);
  expect([...usedCodes].filter((code) => !Object.hasOwn(PLANNING_FINDING_CODES, code))).toEqual([]);
});
