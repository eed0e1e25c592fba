import { afterAll, beforeEach, expect, test } from "bun:test";
import { chmodSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { k0sChoiceToEnvironment } from "../../sandbox/container/k0s.ts";
import { parseTestSelection } from "./choose.ts";
import { createTemporaryRepository } from "./fixture.ts";
import { chooseK0sForRun } from "./k0s.ts";
import { isPrerequisiteMet, NEEDS_POSTGRES } from "./needs.ts";

function createRepository() {
  const { repository } = createTemporaryRepository({
    k0s: "#!/bin/sh\necho v1.36.4+k0s.1\n",
    "images.tar": "",
    "sandbox/container/k0s.ts": "",
    "test/a.container.test.ts": "",
    "test/plain.vm.test.ts": "",
    "test/real.vm.test.ts": 'import "../sandbox/container/k0s.ts";',
  });
  const program = join(repository, "k0s");
  chmodSync(program, 0o755);
  const choose = (...argv: readonly string[]) => {
    const k0s = chooseK0sForRun(repository, parseTestSelection(repository, argv));
    return k0s && k0sChoiceToEnvironment(k0s);
  };
  return { repository, program, bundle: join(repository, "images.tar"), choose };
}

const { CORIUM_K0S = "", CORIUM_K0S_IMAGES = "" } = process.env;
afterAll(() => void Object.assign(process.env, { CORIUM_K0S, CORIUM_K0S_IMAGES }));
beforeEach(() => void Object.assign(process.env, { CORIUM_K0S: "", CORIUM_K0S_IMAGES: "" }));

test("uses the simulator unless a k0s is named", () => {
  expect(createRepository().choose("a.container")).toEqual({ CORIUM_K0S: "sim", CORIUM_K0S_IMAGES: "" });
});

test("passes a named k0s to container files, and to the VM files that choose one", () => {
  const { program, bundle, choose } = createRepository();
  for (const [file, images] of [
    ["a.container", bundle],
    ["real.vm", "download"],
  ] as const)
    expect(choose(file, "--k0s", program, "--images", images)).toEqual({
      CORIUM_K0S: program,
      CORIUM_K0S_IMAGES: images,
    });
  expect(choose("plain.vm", "--k0s", program)).toBeUndefined();
});

test("refuses a real k0s that has neither a bundle nor permission to pull", () => {
  const { program, choose } = createRepository();
  expect(() => choose("a.container", "--k0s", program)).toThrow("--images download");
});

test("a file beside the image bundle meets a need only if it exists there", () => {
  const { repository, bundle } = createRepository();
  const isMetWith = (images: string): boolean => {
    process.env["CORIUM_K0S_IMAGES"] = images;
    return isPrerequisiteMet(NEEDS_POSTGRES);
  };
  expect(isMetWith(bundle)).toBe(false);
  writeFileSync(join(repository, "postgres-image.tar"), "");
  expect([bundle, "download", ""].map(isMetWith)).toEqual([true, false, false]);
});
