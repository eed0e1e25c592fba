import { afterAll, expect, test } from "bun:test";
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { runCachedStage } from "./run.ts";

const top = mkdtempSync(join(tmpdir(), "corium-stage-"));
afterAll(() => rmSync(top, { recursive: true }));
const KEY = "0123456789abcdef";

/** Builds the same stage in another process, which runs `statement` once it has created the directory `target`. */
function runOtherBuild(cache: string, statement: string): void {
  const script = `import { mkdirSync, writeFileSync } from "node:fs";
    import { runCachedStage } from "./run.ts";
    runCachedStage(${JSON.stringify(cache)}, "image", "${KEY}", (target) => { mkdirSync(target); ${statement}; });`;
  expect(Bun.spawnSync([process.execPath, "--eval", script], { cwd: import.meta.dir }).exitCode).toBe(0);
}

test("two builds of one stage do not disturb each other, and both use the result that was ready first", () => {
  const cache = mkdtempSync(join(top, "cache-"));
  const path = runCachedStage(cache, "image", KEY, (target) => {
    mkdirSync(target);
    runOtherBuild(cache, 'writeFileSync(target + "/first", "")');
    writeFileSync(join(target, "second"), "");
  });
  expect([readdirSync(cache), readdirSync(path)]).toEqual([[`image-${KEY}`], ["first"]]);
});

test("removes what an interrupted build has left behind", () => {
  const cache = mkdtempSync(join(top, "cache-"));
  runOtherBuild(cache, "process.exit()");
  expect(readdirSync(cache)).toHaveLength(1);
  runCachedStage(cache, "image", KEY, (target) => mkdirSync(target));
  expect(readdirSync(cache)).toEqual([`image-${KEY}`]);
});
