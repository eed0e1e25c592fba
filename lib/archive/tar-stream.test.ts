import { expect, test } from "bun:test";
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync, symlinkSync, truncateSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { streamFromChunks } from "./stream.ts";
import { readTar } from "./tar-stream.ts";
import { parsePaxRecords, parseTarHeader } from "./tar.ts";

function runInTemporaryDirectory(prepare: (directory: string) => void, script: string): Buffer {
  const directory = mkdtempSync(join(tmpdir(), "corium-tar-"));
  try {
    prepare(directory);
    return execFileSync("sh", ["-c", script], { cwd: directory });
  } finally {
    rmSync(directory, { recursive: true });
  }
}

test.each([
  ["gnu", 200],
  ["pax", 200],
  ["ustar", 50],
  ["v7", 50],
])("reads a link in the %s format, with a name and a target of %d characters", async (format, length) => {
  const [name, linkName] = ["n".repeat(length), "t".repeat(length)];
  const archive = runInTemporaryDirectory(
    (at) => symlinkSync(linkName, join(at, name)),
    `tar --format=${format} -c ${name}`,
  );
  expect(await Array.fromAsync(readTar(streamFromChunks(archive)))).toMatchObject([{ name, linkName, type: "2" }]);
});

test.each([
  ["13 path=é\nb\n", { name: "é\nb" }],
  ["23 comment=\n9 path=a\nb\n10 size=7\n", { sizeBytes: 7 }],
  ["0 path=a\n", {}],
  ["x", {}],
])("reads the pax records %j by their lengths", (records, fields) =>
  expect(parsePaxRecords(Buffer.from(records))).toEqual(fields),
);

test("reads the binary size that GNU tar writes for a file of 8 GiB or more", () => {
  const sizeBytes = 9 * 1024 ** 3;
  const header = runInTemporaryDirectory((at) => {
    writeFileSync(join(at, "layer"), "");
    truncateSync(join(at, "layer"), sizeBytes);
  }, "tar --format=gnu -c layer 2>/dev/null | head -c 512");
  expect(parseTarHeader(header)).toMatchObject({ name: "layer", sizeBytes });
});
