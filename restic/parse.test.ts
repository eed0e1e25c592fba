import { describe, expect, test } from "bun:test";
import fc from "fast-check";
import { readFileSync } from "node:fs";
import type { ExecResult } from "../lib/core/ports.ts";
import { Secret } from "../lib/core/secret.ts";
import { createSnapshot, listSnapshots, restoreSnapshot } from "./calls.ts";
import { parseBackupSummary, parseLock, parseSkippedFiles, parseSnapshots, resticError } from "./parse.ts";

const REPOSITORY = { location: "/r", password: new Secret("password", "x"), options: [], env: {} };
const REQUEST = { path: "/srv/a", hostname: "n1", tags: [] };
const SILENT: ExecResult = {
  argv: [],
  exitCode: 0,
  signal: null,
  stdout: "",
  stderr: "",
  timedOut: false,
  truncated: false,
  durationMs: 1,
};

const readSample = (name: string): string => readFileSync(`${import.meta.dir}/testdata/${name}.txt`, "utf8");
const responding = (result: Partial<ExecResult>) => ({ exec: async () => ({ ...SILENT, ...result }) });

describe.each([
  ["0.14", "2adf4628"],
  ["0.18", "26e68532"],
])("restic %s", (version, newest) => {
  test("an incomplete snapshot names what it lacks, or else is an error", async () => {
    const [stdout, stderr] = [readSample(`backup-${version}.stdout`), readSample(`backup-${version}.stderr`)];
    expect(parseBackupSummary(stdout)).toEqual({
      id: expect.stringContaining(newest),
      files: 6,
      sizeBytes: 188_743_680,
    });
    expect(parseSkippedFiles(stderr)[0]).toMatchObject({ path: expect.stringMatching(/secret$/), hasVanished: false });
    expect((await createSnapshot(responding({ exitCode: 3, stdout }), REPOSITORY, REQUEST)).ok).toBe(false);
  });

  test("lists the newest snapshot first, and fails if one is unreadable", async () => {
    const [stdout, stderr] = [readSample(`snapshots-${version}`), readSample(`bad-snapshot-${version}.stderr`)];
    expect(parseSnapshots(stdout)?.[0]?.id).toStartWith(newest);
    expect(await listSnapshots(responding({ stdout, stderr }), REPOSITORY)).toMatchObject({
      error: { code: "damaged" },
    });
  });
});

test("tells a deleted file from an unreadable one", () => {
  expect(parseSkippedFiles(readSample("backup-0.14.stderr")).map(({ hasVanished }) => hasVanished)).toEqual([
    false,
    true,
  ]);
});

test("an error leaves out the credentials in a URL", () => {
  const { code, message } = resticError("backup", {
    ...SILENT,
    stderr: "Fatal: proxyconnect http://ann:hunter2@proxy",
  });
  expect([code, message.includes("hunter2")]).toEqual(["unreachable", false]);
});

test("a timeout names the request that restic kept retrying", () => {
  const stderr = readSample("retries-0.18.stderr");
  expect(resticError("init", { ...SILENT, timedOut: true, stderr })).toMatchObject({
    code: "timeout",
    message: expect.stringMatching(/^restic init timed out: List\(key\) returned error.*: EOF$/),
  });
});

test("refuses to restore a snapshot whose path leaves the target", async () => {
  expect((await restoreSnapshot(responding({}), REPOSITORY, { id: "1", path: "/a/../../b" }, "/t")).ok).toBe(false);
});

test("unrelated output is never taken for a result", () => {
  fc.assert(
    fc.property(fc.oneof(fc.string(), fc.json()), (text) => {
      expect(parseBackupSummary(text) ?? parseLock(text) ?? parseSnapshots(text)?.[0]).toBeUndefined();
    }),
  );
});
