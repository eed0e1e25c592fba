import { afterAll, expect, test } from "bun:test";
import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import fc from "fast-check";
import type { Host } from "../../lib/core/ports.ts";
import { ok } from "../../lib/core/result.ts";
import { createRealHost } from "../../lib/host/real.ts";
import { unwrap } from "../../test/support/unwrap.ts";
import { toStagePath } from "./model.ts";
import { fillStage, listFiles, selectFilesToCopyEarly } from "./stage.ts";

const real = createRealHost({ path: process.env["PATH"] ?? "" });
const root = mkdtempSync(`${tmpdir()}/stage-`);
afterAll(() => rmSync(root, { recursive: true, force: true }));

const shell = (cwd: string, script: string): string =>
  execFileSync("sh", ["-c", script], { cwd, encoding: "utf8", stdio: ["ignore", "pipe", "ignore"] });

const describeTree = (path: string): string =>
  shell(path, `find . -printf '%p %y %m %n %T@ %l\\n' | sort; find . -type f -exec cksum {} + | sort`);

const name = fc.constantFrom("a", "b", "d", "d/a", "d/e", "d/e/a", "'./-x y'");
const edit = fc
  .tuple(name, name, fc.nat(9))
  .chain(([a, b, digit]) =>
    fc.constantFrom(
      `[ -L ${a} ] || echo ${digit} >${a}`,
      `[ -L ${a} ] || { echo ${digit} >${a} && touch -d 2001-01-01 ${a}; }`,
      `rm -rf ${a}`,
      `rm -rf ${a}; mkdir -p ${a}`,
      `mv -T ${a} ${b}`,
      `ln -fT ${a} ${b}`,
      `rm -rf ${a}; ln -sT nowhere/${digit} ${a}`,
      `chmod 7${digit % 8}0 ${a}`,
    ),
  );
const edits = fc.array(edit, { maxLength: 5 });

test("the stage equals the volume at the pause, whatever changed while its idle files were copied", async () => {
  const property = fc.asyncProperty(edits, edits, async (beforeEarlyCopy, beforePause) => {
    const path = `${mkdtempSync(`${root}/volumes-`)}/volume`;
    mkdirSync(`${path}/d/e`, { recursive: true });
    // File times come from a coarse clock, and the files of a real volume are a minute old.
    shell(path, "for f in a b d/a d/e/a; do echo 0 >$f; touch -d 2001-01-01 $f; done; sleep 0.02");
    const pending = [beforeEarlyCopy, beforePause];
    const host: Host = {
      ...real,
      clock: { ...real.clock, nowMs: () => Date.now() + 3_600_000 },
      files: { ...real.files, list: async () => ok([]) },
      exec(request) {
        if (request.argv[0] !== "sync") return real.exec(request);
        shell(path, [...(pending.shift() ?? []), "true"].join("\n"));
        return real.exec({ argv: ["true"] });
      },
    };
    const files = unwrap(await listFiles(host, path));
    unwrap(await fillStage(host, { path, files, maxPauseMs: 1 }, new AbortController().signal));
    expect(pending).toEqual([]);
    expect(describeTree(toStagePath(path))).toBe(describeTree(path));
  });
  await fc.assert(property, { numRuns: 25 });
}, 120_000);

test("copies nothing early that a symbolic link in the stage could redirect", () => {
  const file = { sizeBytes: 1, changedAtMs: 0, links: 1, version: "1 0", shape: "f 1 0" };
  const listed = ["a", "a/b/c", "ab/c"].map((path) => ({ ...file, path }));
  expect(selectFilesToCopyEarly(listed, 1e6).map(({ path }) => path)).toEqual(["a", "ab/c"]);
});
