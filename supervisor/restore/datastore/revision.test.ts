import { Database } from "bun:sqlite";
import { describe, expect, test } from "bun:test";
import { createHash } from "node:crypto";
import { collectStream, streamFromChunks } from "../../../lib/archive/stream.ts";
import { TAR_TYPE_FILE } from "../../../lib/archive/tar.ts";
import { type FakeHost, fakeHost } from "../../../test/support/fake-host.ts";
import { raiseRevisionInDatastoreEntry } from "./revision.ts";

async function raise(host: FakeHost, name: string, bytes: Uint8Array) {
  const warnings: string[] = [];
  const entry = { name, type: TAR_TYPE_FILE, mode: 0o600, sizeBytes: bytes.length, content: streamFromChunks(bytes) };
  let content: Buffer = Buffer.alloc(0);
  for await (const raised of raiseRevisionInDatastoreEntry(entry, {
    host,
    warn: (message) => warnings.push(message),
  })) {
    content = await collectStream(raised.content);
    expect([raised.name, raised.sizeBytes]).toEqual([name, content.length]);
  }
  expect(host.paths("/var/lib/k0s/restore-staging/")).toEqual([]);
  return { content, warnings };
}

test("an entry that is not a datastore passes unchanged, and no program runs", async () => {
  const host = fakeHost();
  expect(await raise(host, "pki/ca.crt", Buffer.from("CA"))).toEqual({ content: Buffer.from("CA"), warnings: [] });
  expect(host.calls).toEqual([]);
});

describe("etcd", () => {
  const SNAPSHOT = Buffer.from("snapshot");

  /** The fake's output matches that of etcdctl 3.5.16 for a snapshot of etcd 3.6.14. */
  function withEtcdctl(revision: number): FakeHost {
    const host = fakeHost();
    host.programs.set("etcdctl", ({ argv: [, , verb, , ...flags] }, fake) => {
      if (verb === "status") return `{"hash":3583752347,"revision":${revision},"totalKey":9,"totalSize":20480}\n`;
      fake.put(`${flags[0]?.replace("--data-dir=", "")}/member/snap/db`, flags.slice(1).join(" "));
      return "";
    });
    return host;
  }

  test("gets a compacted revision derived from the clock, and the digest that k0s checks", async () => {
    const host = withEtcdctl(3);
    const { content, warnings } = await raise(host, "etcd-snapshot.db", SNAPSHOT);
    const database = `--bump-revision=${host.clock.nowMs() * 10 - 3} --mark-compacted`;
    expect(content).toEqual(Buffer.concat([Buffer.from(database), createHash("sha256").update(database).digest()]));
    expect(warnings).toEqual([]);
  });

  test("is still raised when the clock is behind the backup's revision", async () => {
    const { content } = await raise(withEtcdctl(2 ** 50), "etcd-snapshot.db", SNAPSHOT);
    expect(content.toString()).toStartWith("--bump-revision=1000000000 ");
  });

  test("is restored unchanged, with a warning, when etcdctl fails", async () => {
    const host = fakeHost();
    const stderr = "Deprecated: Use `etcdutl snapshot status` instead.\n\nError: file size too small\n";
    host.programs.set("etcdctl", () => ({ exitCode: 1, stderr }));
    expect(await raise(host, "etcd-snapshot.db", SNAPSHOT)).toEqual({
      content: SNAPSHOT,
      warnings: [expect.stringContaining("(etcdctl: file size too small); reboot each worker")],
    });
  });
});

describe("kine", () => {
  /** Creates a database with the relevant columns and index of kine 0.16.3. */
  function kineDatabase(...rows: readonly (readonly [id: number, name: string])[]): Uint8Array {
    const database = new Database(":memory:");
    database.run(`CREATE TABLE kine (id INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT, prev_revision INTEGER);
      CREATE UNIQUE INDEX kine_name_prev_revision_uindex ON kine (name, prev_revision)`);
    for (const [id, name] of rows) database.run("INSERT INTO kine VALUES (?, ?, ?)", [id, name, id - 1]);
    return database.serialize();
  }

  function withSqlite(): FakeHost {
    const host = fakeHost();
    host.programs.set("sqlite3", ({ argv }, fake) => {
      const [path = "", sql = ""] = argv.slice(-2);
      const database = Database.deserialize(fake.node(path)?.content ?? new Uint8Array());
      database.run(sql);
      fake.put(path, database.serialize());
      return `${database.query("SELECT changes()").values().join()}\n`;
    });
    return host;
  }

  const rowsOf = (content: Uint8Array) => Database.deserialize(content).query("SELECT * FROM kine").values();

  test("gets a compacted revision derived from the clock, and keeps its objects", async () => {
    const host = withSqlite();
    const backup = kineDatabase([1, "compact_rev_key"], [7, "/registry/pods/a"]);
    const { content, warnings } = await raise(host, "kine-state-backup.db", backup);
    const revision = host.clock.nowMs() * 10;
    expect(rowsOf(content)).toEqual([
      [7, "/registry/pods/a", 6],
      [revision, "compact_rev_key", revision],
    ]);
    expect(warnings).toEqual([]);
  });

  test("is still raised when the clock is behind the backup's revision", async () => {
    const backup = kineDatabase([1, "compact_rev_key"], [2 ** 50, "/registry/pods/a"]);
    const { content } = await raise(withSqlite(), "kine-state-backup.db", backup);
    expect(rowsOf(content).at(-1)).toEqual([2 ** 50 + 1e9, "compact_rev_key", 2 ** 50 + 1e9]);
  });

  test("is restored unchanged, with a warning, when it has no compaction row", async () => {
    const { content, warnings } = await raise(withSqlite(), "kine-state-backup.db", kineDatabase([7, "/a"]));
    expect(rowsOf(content)).toEqual([[7, "/a", 6]]);
    expect(warnings).toEqual([expect.stringContaining("no row compact_rev_key")]);
  });
});
