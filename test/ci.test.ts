/** Tests how .ci/run adds up its two tiers, with a fake `./dev`. */
import { expect, test } from "bun:test";
import { chmodSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { createTemporaryRepository } from "./runner/fixture.ts";

function runCi(fastTier: string) {
  const { repository } = createTemporaryRepository({
    ".ci/run": readFileSync(join(import.meta.dir, "../.ci/run"), "utf8"),
    dev: `#!/bin/sh\ncase "$*" in test) ${fastTier} ;; "test --system") echo 2 passed, 0 failed, 1 skipped ;; esac`,
  });
  chmodSync(join(repository, "dev"), 0o755);
  return Bun.spawnSync(["bash", join(repository, ".ci/run")]);
}

test.each([
  ["both tiers pass", "echo 5 passed, 0 failed", 0, "7 passed, 0 failed, 1 skipped"],
  ["tests fail", "echo 5 passed, 3 failed; exit 1", 1, "7 passed, 3 failed, 1 skipped"],
  ["the checks fail", "exit 1", 1, "2 passed, 1 failed, 1 skipped"],
  ["a tier prints no total", "echo done", 1, "2 passed, 1 failed, 1 skipped"],
  ["a tier fails after its total", "echo 5 passed, 0 failed; exit 1", 1, "7 passed, 1 failed, 1 skipped"],
])("ends with one total when %s", (_, fastTier, status, total) => {
  const { exitCode, stdout } = runCi(fastTier);
  expect([exitCode, stdout.toString().trimEnd().split("\n").at(-1)]).toEqual([status, total]);
});

test("repeats a failure of the fast tier after the system tier", () => {
  const { stdout } = runCi("echo failed: a.test.ts; echo 5 passed, 1 failed; exit 1");
  expect(stdout.toString()).toMatch(/2 passed, 0 failed[^]*failed: a\.test\.ts/);
});
