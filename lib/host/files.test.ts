import { afterAll, beforeAll, expect, spyOn, test } from "bun:test";
import * as fs from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { collectStream } from "../archive/stream.ts";
import { type ByteStream, StreamError } from "../core/byte-stream.ts";
import { createRealFiles } from "./files.ts";
import { testNeeding } from "../../test/runner/needs.ts";

let directory = "";
const files = createRealFiles();

beforeAll(async () => {
  directory = await fs.mkdtemp(join(tmpdir(), "corium-files-"));
});
afterAll(() => fs.rm(directory, { recursive: true }));

test("writes a stream completely or not at all, and reads back any range", async () => {
  const path = join(directory, "streamed/file");
  const bytes = Buffer.alloc(700_000, "0123456");
  const error = { code: "unreachable", message: "the source was lost" } as const;
  async function* source(fails: boolean): ByteStream {
    yield* [bytes.subarray(0, 3), bytes.subarray(3)];
    if (fails) throw new StreamError(error);
  }
  expect(await files.write(path, source(true), { mode: 0o600 })).toEqual({ ok: false, error });
  expect(await fs.readdir(join(directory, "streamed"))).toEqual([]);
  await expect(collectStream(files.readChunks(path))).rejects.toMatchObject({ error: { code: "ENOENT" } });
  await files.write(path, source(false), { mode: 0o600 });
  expect(await collectStream(files.readChunks(path))).toEqual(bytes);
  expect(await collectStream(files.readChunks(path, { offset: 5, sizeBytes: 300_000 }))).toEqual(
    bytes.subarray(5, 300_005),
  );
});

test("writes content and mode, creates parent directories and leaves no temporary file", async () => {
  const path = join(directory, "a/b/c.txt");
  expect(await files.write(path, "one", { mode: 0o640 })).toEqual({ ok: true, value: undefined });
  expect(await files.write(path, "two", { mode: 0o604 })).toEqual({ ok: true, value: undefined });
  expect(await files.readText(path)).toEqual({ ok: true, value: "two" });
  const stat = await files.stat(path);
  expect(stat.ok && stat.value).toMatchObject({ kind: "file", mode: 0o604, sizeBytes: 3 });
  expect(await fs.readdir(join(directory, "a/b"))).toEqual(["c.txt"]);
});

testNeeding(["root"], "a failed write leaves the old file intact and no temporary file", async () => {
  await files.write(join(directory, "old"), "old", { mode: 0o600 });
  const refused = await files.write(join(directory, "old"), "new", {
    mode: 0o600,
    owner: { user: "nobody-x", group: "x" },
  });
  expect(refused.ok).toBe(false);
  expect(await fs.readdir(directory)).not.toContainEqual(expect.stringContaining("corium-tmp"));
  expect(await files.readText(join(directory, "old"))).toEqual({ ok: true, value: "old" });
});

test("exactly one of several concurrent exclusive writes succeeds, and its content stays", async () => {
  const path = join(directory, "new/key");
  const results = await Promise.all(
    ["a", "b", "c"].map((text) => files.write(path, text, { mode: 0o600, isNew: true })),
  );
  expect(results.filter(({ ok }) => ok)).toHaveLength(1);
  expect(results.flatMap((result) => (result.ok ? [] : [result.error.code]))).toEqual(["EEXIST", "EEXIST"]);
  expect(await files.readText(path)).toEqual({
    ok: true,
    value: ["a", "b", "c"][results.findIndex(({ ok }) => ok)] ?? "",
  });
  expect(await fs.readdir(join(directory, "new"))).toEqual(["key"]);
});

test("an exclusive write works on a filesystem without hard links, and still replaces nothing", async () => {
  const path = join(directory, "exfat/key");
  using link = spyOn(fs, "link").mockRejectedValue(Object.assign(new Error("not permitted"), { code: "EPERM" }));
  const write = (text: string) => files.write(path, text, { mode: 0o600, isNew: true });
  expect([await write("a"), await write("b")]).toMatchObject([{ ok: true }, { error: { code: "EEXIST" } }]);
  expect([await fs.readFile(path, "utf8"), await fs.readdir(join(directory, "exfat"))]).toEqual(["a", ["key"]]);
  expect(link).toHaveBeenCalledTimes(2);
});

test("refuses to read a named pipe instead of hanging, unless pipes are allowed", async () => {
  const path = join(directory, "pipe");
  expect(Bun.spawnSync(["mkfifo", path]).exitCode).toBe(0);
  expect(await files.readText(path)).toMatchObject({ ok: false, error: { code: "EPIPE" } });
  expect(await files.read(path, { maxBytes: 10 })).toMatchObject({
    ok: false,
    error: { message: `${path} is a pipe, not a file` },
  });
  // A shell turns `--file <(…)` into such a pipe.
  const pendingRead = createRealFiles({ takesPipes: true }).readText(path);
  await fs.writeFile(path, "role: single\n");
  expect(await pendingRead).toEqual({ ok: true, value: "role: single\n" });
});

test("returns distinct error codes for a missing file, an oversized file and a directory", async () => {
  const codeOf = async (result: Promise<{ ok: boolean }>): Promise<unknown> => {
    const settled = (await result) as { ok: boolean; error?: { code: string } };
    return settled.ok ? "ok" : settled.error?.code;
  };
  expect(await codeOf(files.readText(join(directory, "none")))).toBe("ENOENT");
  expect(await codeOf(files.list(join(directory, "none")))).toBe("ENOENT");
  expect(await codeOf(files.readText(directory))).toBe("EISDIR");
  expect(await codeOf(files.read("/proc/self/status", { maxBytes: 10 }))).toBe("EFBIG");
  expect(await codeOf(files.readText("/proc/self/status"))).toBe("ok");
  await files.write(join(directory, "large"), "x".repeat(2048), { mode: 0o600 });
  expect(await files.read(join(directory, "large"), { maxBytes: 1024 })).toMatchObject({
    error: { message: `${directory}/large is 2 KiB, larger than the limit of 1 KiB` },
  });
  expect(await codeOf(files.remove(join(directory, "none")))).toBe("ok");
  expect(await files.stat(join(directory, "old/below"))).toEqual({ ok: true, value: null });
});

test("creates, replaces, renames and removes symlinks", async () => {
  const path = join(directory, "link");
  await fs.writeFile(join(directory, "old"), "old");
  await files.symlink("/dev/null", path);
  await files.symlink("old", path);
  expect(await files.readlink(path)).toEqual({ ok: true, value: "old" });
  expect((await files.realpath(path)).ok).toBe(true);
  const stat = await files.stat(path, { noFollow: true });
  expect(stat.ok && stat.value?.kind).toBe("symlink");
  await files.rename(path, join(directory, "moved/link"));
  expect(await files.list(join(directory, "moved"))).toEqual({ ok: true, value: ["link"] });
  await files.remove(join(directory, "moved"), { recursive: true });
  expect(await files.stat(join(directory, "moved"))).toEqual({ ok: true, value: null });
});

test("removing a directory succeeds even if its parent does not exist", async () => {
  expect((await files.remove(join(directory, "never/made"), { recursive: true })).ok).toBe(true);
});

test("fails to create a directory in one that was deleted, instead of retrying forever", async () => {
  const [before, deleted] = [process.cwd(), await fs.mkdtemp(join(directory, "deleted-"))];
  process.chdir(deleted);
  try {
    await fs.rmdir(deleted);
    expect(await files.mkdir("a/b", { mode: 0o700 })).toMatchObject({ error: { code: "ENOENT" } });
  } finally {
    process.chdir(before);
  }
});
