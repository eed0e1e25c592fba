import { expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { listedK0sVersions } from "../../../k0s/lock.ts";
import { runBuildTool } from "../run.ts";
import { reportK0sUpdates } from "./outdated.ts";

const LOCKED = ["v1.36.9+k0s.1", "v1.36.4+k0s.0", "v1.35.8+k0s.9"];

test("a newer minor version is mentioned without failing; pre-releases and older minor versions are ignored", () => {
  const tags = [...LOCKED, "v1.37.2+k0s.1", "v1.37.0+k0s.0", "v1.36.10-rc.0+k0s.0", "v1.34.9+k0s.0", "v0.9.0", ""];
  expect(reportK0sUpdates(LOCKED, tags)).toEqual({
    lines: [
      "v1.35.8+k0s.9 is up to date",
      "v1.36.9+k0s.1 is up to date",
      "v1.37.2+k0s.1 is a newer minor version, which is not locked",
    ],
    hasPatchRelease: false,
  });
});

test.each(["v1.36.10+k0s.0", "v1.35.8+k0s.10"])("reports the patch release %s beside a newer minor version", (tag) => {
  const { lines, hasPatchRelease } = reportK0sUpdates(LOCKED, [tag, ...LOCKED, "v1.37.2+k0s.1"]);
  expect(hasPatchRelease).toBe(true);
  expect(lines.filter((line) => line.includes("outdated"))).toEqual([expect.stringContaining(`./dev k0s add ${tag}`)]);
});

test("refuses a list of tags that lacks a locked minor version", () => {
  expect(() => reportK0sUpdates(LOCKED, ["v1.36.9+k0s.1"])).toThrow("has no release of k0s v1.35");
});

test("the command reads a repository's tags, and exits with 1 only for a patch release", () => {
  const source = mkdtempSync(join(tmpdir(), "k0s-tags-"));
  using _ = { [Symbol.dispose]: () => rmSync(source, { recursive: true }) };
  const git = (...args: readonly string[]) =>
    runBuildTool(["git", "-c", "user.name=a", "-c", "user.email=a@example.com", ...args], { cwd: source });
  git("init");
  git("commit", "--allow-empty", "--message=release");
  const runWithTags = (...tags: readonly string[]) => {
    for (const tag of tags) git("tag", "--message=release", tag);
    const argv = [process.execPath, join(import.meta.dir, "k0s.main.ts"), "outdated", "--source", source];
    const { exitCode, stdout } = Bun.spawnSync(argv);
    return [exitCode, stdout.toString()];
  };
  expect(runWithTags(...listedK0sVersions, "v2.0.0+k0s.0")).toEqual([0, expect.stringContaining("v2.0.0+k0s.0 is")]);
  const patch = listedK0sVersions[0]?.replace(/\d+\+/, "99+") ?? "";
  expect(runWithTags(patch)).toEqual([1, expect.stringContaining(`./dev k0s add ${patch}\n`)]);
});
