import { expect, test } from "bun:test";
import { linkSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { gzipSync } from "node:zlib";
import type { ByteStream } from "../core/byte-stream.ts";
import { packK0sArchive } from "../../test/support/sample-backup.ts";
import { inspectK0sArchive, readK0sArchive } from "./k0s-archive.ts";
import { collectStream, streamFromChunks } from "./stream.ts";
import { type TarEntry, writeTar } from "./tar-stream.ts";
import { TAR_TYPE_FILE, packTar, renderTarHeader } from "./tar.ts";

const FILES = { "etcd-snapshot.db": "data", "pki/ca.crt": "the CA", "pki/ca.key": "its key" };
const MEMBERS = Object.entries(FILES).map(([name, text]) => ({ name, mode: 0o600, content: Buffer.from(text) }));

async function describeInspection(archive: Uint8Array): Promise<string> {
  const inspected = await inspectK0sArchive(streamFromChunks(archive));
  return inspected.ok ? "good" : inspected.error.message;
}

async function listEntryNames(archive: Uint8Array): Promise<readonly string[]> {
  return (await Array.fromAsync(readK0sArchive(streamFromChunks(archive)))).map(({ name }) => name);
}

/** Uses the real tar program to pack `FILES` and any extra files that `add` creates. */
function packedByTar(format: string, add: (directory: string) => void): Uint8Array {
  const directory = mkdtempSync(`${tmpdir()}/corium-k0s-archive-`);
  try {
    mkdirSync(`${directory}/pki`);
    for (const [name, text] of Object.entries(FILES)) writeFileSync(`${directory}/${name}`, text);
    add(directory);
    return Bun.spawnSync(["tar", `--format=${format}`, "-cz", "-C", directory, "."]).stdout;
  } finally {
    rmSync(directory, { recursive: true });
  }
}

test.each(["../x", "pki/../../x", "pki/..", "/etc/passwd", "manifests/site/../../../x", `pki/${"a/".repeat(200)}../x`])(
  "refuses the path %s",
  async (name) => {
    expect(await describeInspection(packK0sArchive({ ...FILES, [name]: "x" }))).toEndWith(
      "a path that points outside the archive",
    );
  },
);

test("refuses symbolic and hard links", async () => {
  const symbolic = packedByTar("ustar", (directory) => symlinkSync("../..", `${directory}/pki/up`));
  expect(await describeInspection(symbolic)).toContain('"./pki/up", which is a symbolic link');
  const hard = packedByTar("ustar", (directory) => linkSync(`${directory}/pki/ca.key`, `${directory}/pki/copy`));
  expect(await describeInspection(hard)).toContain("a hard link");
});

test.each([
  ["pki/ca.key", "does not contain pki/ca.key"],
  ["pki/ca.crt", "does not contain pki/ca.crt"],
  ["etcd-snapshot.db", "contains neither an etcd nor an SQLite datastore"],
])("refuses an archive whose %s is missing, empty or elsewhere", async (name, why) => {
  const others = Object.fromEntries(Object.entries(FILES).filter(([each]) => each !== name));
  for (const files of [others, { ...others, [name]: "" }, { ...others, [`backup-staging/${name}`]: "x" }]) {
    expect(await describeInspection(packK0sArchive(files))).toContain(why);
  }
});

test("refuses a name that is both a file and a directory", async () => {
  expect(await describeInspection(packK0sArchive({ ...FILES, "pki/ca.key/x": "" }))).toContain(
    "both as a file and as a directory",
  );
});

test("refuses an archive that is truncated anywhere, or has a wrong checksum", async () => {
  const whole = packK0sArchive(FILES);
  const wrong = whole.with(-6, (whole.at(-6) ?? 0) ^ 1);
  const truncatedTar = gzipSync(packTar(MEMBERS, 0).subarray(0, -1024));
  for (const archive of [wrong, truncatedTar, ...[0, 20, whole.length - 1].map((size) => whole.subarray(0, size))]) {
    expect(await describeInspection(archive)).toContain("is corrupt");
  }
});

test("yields each directory once and before its content, and accepts a file twice", async () => {
  const helm = { name: "helmhome/repositories.yaml", mode: 0o600, content: Buffer.from("x") };
  expect((await listEntryNames(gzipSync(packTar([...MEMBERS, helm, helm], 0)))).join(" ")).toBe(
    "etcd-snapshot.db pki pki/ca.crt pki/ca.key helmhome helmhome/repositories.yaml helmhome/repositories.yaml",
  );
});

test.each(["pax", "gnu"])(
  "reads long names in the %s format, and writes them so that tar reads them",
  async (format) => {
    const name = `pki/${"ü".repeat(110)}.yaml`;
    const archive = packedByTar(format, (directory) => writeFileSync(`${directory}/${name}`, "long"));
    const again = await collectStream(writeTar(readK0sArchive(streamFromChunks(archive)), 0));
    expect(Bun.spawnSync(["tar", "-xO", name], { stdin: again }).stdout.toString()).toBe("long");
  },
);

test("accepts a datastore of more than 2 GiB", async () => {
  const sizeBytes = 2 ** 31 + 2 ** 24;
  const header: Omit<TarEntry, "content"> = { name: "etcd-snapshot.db", type: TAR_TYPE_FILE, mode: 0o600, sizeBytes };
  // Several gzip members in a row are one gzip stream.
  const zeros = gzipSync(new Uint8Array(2 ** 24));
  async function* archive(): ByteStream {
    yield gzipSync(renderTarHeader(header, 0));
    for (let size = 0; size < sizeBytes; size += 2 ** 24) yield zeros;
    yield gzipSync(packTar(MEMBERS.slice(1), 0));
  }
  expect(await inspectK0sArchive(archive())).toEqual({
    ok: true,
    value: { datastore: "etcd", unpackedBytes: sizeBytes + 13 },
  });
}, 120_000);

test("refuses a datastore of 8 GiB, and names the limit", async () => {
  const record = Buffer.from(`19 size=${2 ** 33}\n`);
  const pax = renderTarHeader({ name: "pax", type: "x", mode: 0o600, sizeBytes: record.length }, 0);
  const tar = Buffer.concat([pax, record, new Uint8Array(512 - record.length), packTar(MEMBERS, 0)]);
  expect(await describeInspection(gzipSync(tar))).toBe(
    "the k0s archive unpacks to 8 GiB or more, which is too large to restore",
  );
});
