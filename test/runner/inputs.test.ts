import { expect, test } from "bun:test";
import { findTestFiles } from "./files.ts";
import { createTemporaryRepository } from "./fixture.ts";
import { scanTestInputs } from "./inputs.ts";

const FILES: Readonly<Record<string, string>> = {
  "bun.lock": "",
  "docs/guide.md": "",
  "docs/examples/one.yaml": "",
  "iso/rootfs/a.service": "",
  "kit/deep.ts": "",
  "kit/near.ts": 'export const load = () => import("./deep.ts");',
  "kit/near.test.ts": 'import "./near.ts";',
  "disks/testdata/lsblk.json": "",
  "disks/parse.test.ts": "Bun.file(join(import.meta.dir, directory, name));",
  "config/examples.test.ts": "Bun.file(join(import.meta.dir, `../docs/examples/${name}.yaml`));",
  "test/tool.main.ts": 'import "../kit/deep.ts";',
  "test/spawn.test.ts": 'Bun.spawn(["bun", "test/tool.main.ts"]);',
  "test/root.test.ts": 'const root = join(import.meta.dir, "..");',
  "test/qemu/k0s-sim/main.ts": "",
  "test/qemu/harness.ts": "",
  "test/qemu/a.vm.test.ts": 'import "./harness.ts";',
  "test/container/b.container.test.ts": "",
};

test.each([
  ["kit/deep.ts", "near root spawn b a"],
  ["disks/testdata/lsblk.json", "parse root"],
  ["docs/examples/one.yaml", "examples root"],
  ["docs/examples/new.yaml", "examples root"],
  ["docs/guide.md", "root"],
  ["iso/rootfs/a.service", "root b a"],
  ["test/qemu/k0s-sim/main.ts", "root b a"],
  ["test/qemu/harness.ts", "root a"],
  ["kit/near.test.ts", "near root"],
  ["bun.lock", "examples parse near root spawn b a"],
])("a change to %s affects: %s", (changed, affected) => {
  const { repository, write } = createTemporaryRepository(FILES);
  const before = scanTestInputs(repository);
  write(changed, `${FILES[changed] ?? ""}\n`);
  const after = scanTestInputs(repository);
  const files = findTestFiles(repository).filter((file) => before(file).hash !== after(file).hash);
  expect(files.map(({ path }) => /(\w+)\./.exec(path)?.[1]).join(" ")).toBe(affected);
});
