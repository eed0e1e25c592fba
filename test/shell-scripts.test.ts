// needs: shellcheck
import { expect, test } from "bun:test";
import { lstatSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { findRepositoryFiles } from "./runner/files.ts";

const repository = join(import.meta.dir, "..");

function isShellScript(path: string) {
  const full = join(repository, path);
  return lstatSync(full).isFile() && (path.endsWith(".sh") || /^#!.*\b(ba|da)?sh\b/.test(readFileSync(full, "latin1")));
}

test("every shell script passes ShellCheck", () => {
  const scripts = [".ci/run", ...findRepositoryFiles(repository, "").filter(isShellScript)];
  expect(scripts).toContainValues(["dev", "iso/initramfs/scripts/corium"]);
  const { exitCode, stdout, stderr } = Bun.spawnSync(["shellcheck", "--format=gcc", ...scripts], { cwd: repository });
  expect([`${stdout.toString()}${stderr.toString()}`, exitCode]).toEqual(["", 0]);
});
