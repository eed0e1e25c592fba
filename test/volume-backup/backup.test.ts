// budget: 600 s
// needs: root, restic, age
import { afterAll, expect, test } from "bun:test";
import { execFileSync } from "node:child_process";
import { mkdirSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { unwrapOrThrowStreamError as must } from "../../lib/core/byte-stream.ts";
import { listSnapshots, restoreSnapshot } from "../../restic/calls.ts";
import type { ResticSnapshot } from "../../restic/model.ts";
import { selectEmptyCopies } from "../../supervisor/volume-backup/model.ts";
import { listReleasedRepositoryFiles, openReleasedStore } from "../released/fixtures.ts";
import { resticProgram } from "../runner/needs.ts";
import { generateBackupKeyPair } from "../support/sample-backup.ts";
import { createVolumeNode, operator, removeTemporaryDisks, resticCommandOf } from "./node.ts";

afterAll(removeTemporaryDisks);

test("keeps the newest paused copies, which plain age and restic can read", async () => {
  const node = createVolumeNode({ volumes: { consistency: "paused" } });
  const commandLines: string[] = [];
  node.hooks.restic = ({ argv }) => void commandLines.push(argv.join(" "));
  for (const rows of ["1", "2", "3"]) {
    node.write("db", rows);
    expect(await node.run()).toBe("ok");
  }
  expect(await node.restoreRows("db")).toEqual(["3", "2"]);
  expect(await node.run("check")).toBe("ok");
  const { repository = "", ...status } = await node.status();
  expect(status.volumes).toMatchObject([{ name: "shop/db", good: { consistency: "paused", sizeBytes: 1 } }]);
  expect(status.due).toBe("2099-01-01T00:00:00Z");
  expect(readdirSync(`${repository}/snapshots`)).toHaveLength(2);
  expect(readdirSync(`${node.root}/work/cache`)).toContain("CACHEDIR.TAG");

  writeFileSync(`${node.root}/key`, operator.key.reveal());
  const decrypt = ["-d", "-i", `${node.root}/key`, `${repository.replace("restic-", "password-")}.age`];
  const open = ["--no-cache", "-r", repository, "--password-command", `age ${decrypt.join(" ")}`];
  const select = ["latest", "--tag", "good,volume=pvc-1_shop_db"];
  execFileSync(resticProgram, [...open, "restore", ...select, "--target", `${node.root}/plain`]);
  expect(readFileSync(`${node.root}/plain${node.pathOf("db")}/rows`, "utf8")).toBe("3");
  expect(JSON.stringify([commandLines, status])).not.toContain(String(execFileSync("age", decrypt)));
});

test("a copy before a change covers only its volumes, is no backup, and is kept until a later copy omits it", async () => {
  const node = createVolumeNode({ volumes: { keep: 1 } });
  const copy = (claim: string) => node.run("copy", { paths: [node.pathOf(claim)], held: [] });
  node.write("db", "before the change");
  node.write("other", "x");
  expect(await copy("gone")).toContain("is missing, or excluded from backups");
  expect(await copy("db")).toBe("ok");
  const { volumes, lastBackup } = await node.status();
  expect([volumes.map(({ good }) => good?.sizeBytes), lastBackup]).toEqual([[17, undefined], undefined]);
  node.write("db", "night");
  expect(await node.run()).toBe("ok");
  expect(await node.restoreRows("db")).toEqual(["night", "before the change"]);
  expect(await copy("other")).toBe("ok");
  expect((await node.status()).volumes[0]?.good?.sizeBytes).toBe(5);
  expect(await node.run()).toBe("ok");
  expect(await node.restoreRows("db")).toEqual(["night"]);
});

test("restores the copies that f788c7af wrote, with the key in that release's store", async () => {
  const node = createVolumeNode({ document: { cluster: { name: "demo" } } });
  for (const [path, content] of listReleasedRepositoryFiles()) await Bun.write(`${node.disk}/${path}`, content);
  const key = must(await openReleasedStore("f788c7af").store.readKey("backupKey"));
  expect(await node.restoreRows("/srv/shop", key)).toEqual(["42\n", "41\n"]);
});

test("restores the staged copy that bd874e8a added to that repository", async () => {
  const node = createVolumeNode({ document: { cluster: { name: "demo" } } });
  for (const [path, content] of listReleasedRepositoryFiles("bd874e8a"))
    await Bun.write(`${node.disk}/${path}`, content);
  const key = must(await openReleasedStore("f788c7af").store.readKey("backupKey"));
  const [repository] = await node.openAll(key);
  const [{ id, path }] = must(await listSnapshots(node.host, repository!)) as [ResticSnapshot];
  const restored = must(await restoreSnapshot(node.host, repository!, { id, path }, `${node.root}/restored`));
  expect(await Bun.file(`${restored}/rows`).text()).toBe("at the pause");
});

test("neither an emptied volume nor a new machine of the same name displaces a copy", async () => {
  const node = createVolumeNode({ volumes: { keep: 1 } });
  node.write("db", "old machine");
  expect(await node.run()).toBe("ok");
  rmSync(`${node.pathOf("db")}/rows`);
  mkdirSync(`${node.pathOf("db")}/sub-path`);
  expect(await node.run()).toBe("ok");
  const { volumes, repository } = await node.status();
  expect(volumes).toMatchObject([{ isEmpty: true, good: { sizeBytes: 11 } }]);
  expect(readdirSync(`${repository}/snapshots`)).toHaveLength(1);

  const successor = createVolumeNode({ volumes: { keep: 1 } }, node.disk);
  successor.write("db", "new machine");
  expect(await successor.run()).toBe("ok");
  expect((await successor.restoreRows("db")).toSorted()).toEqual(["new machine", "old machine"]);
});

test("deletes no copy while the clock is behind a confirmed time", async () => {
  const node = createVolumeNode({ volumes: { keep: 1 } });
  node.write("db", "1");
  expect(await node.run()).toBe("ok");
  node.state.meta.raiseTimeFloor(Date.now() + 86_400_000);
  expect(await node.run()).toBe("ok");
  expect(readdirSync(`${(await node.status()).repository}/snapshots`)).toHaveLength(2);
});

test("a volume without files gets no good copy, but is recorded as empty until it has data", async () => {
  const node = createVolumeNode();
  node.write("db", "1");
  node.hooks.restic = (request) => {
    if (resticCommandOf(request) === "backup") rmSync(`${node.pathOf("db")}/rows`);
  };
  expect(await node.run()).toBe("ok");
  expect((await node.status()).volumes).toEqual([{ name: "shop/db", path: node.pathOf("db"), isEmpty: true }]);
  const [repository] = await node.openAll();
  const list = async () => (repository ? must(await listSnapshots(node.host, repository)) : []);
  node.hooks.restic = undefined;
  expect(await node.run()).toBe("ok");
  const snapshots = await list();
  expect([snapshots.length, selectEmptyCopies(snapshots).length]).toEqual([1, 1]);

  node.write("db", "1");
  node.hooks.restic = (request) =>
    resticCommandOf(request) === "tag" ? Promise.reject(new Error("killed")) : undefined;
  await expect(node.run()).rejects.toThrow("killed");
  expect(selectEmptyCopies(await list())).toEqual([]);
});

test("copies nothing until the password is verified, and encrypts it again for new recipients", async () => {
  const node = createVolumeNode();
  node.write("db", "1");
  const { files } = node.host;
  node.host.files = { ...files, write: (path, _, options) => files.write(path, "garbled", options) };
  expect(await node.run()).toContain("differs from what was written");
  const [file, ...others] = readdirSync(`${node.disk}/volumes/corium`);
  expect(others).toEqual([]);
  node.host.files = files;
  expect(await node.run()).toBe("ok");

  rmSync(node.pathOf("db"), { recursive: true });
  rmSync(`${node.disk}/volumes/corium/${file}`);
  expect(await node.run("check")).toContain("password file has changed or cannot be read");
  expect(await node.run()).toBe("ok");
  expect(await node.restoreRows("db")).toEqual(["1"]);

  const bob = await generateBackupKeyPair();
  node.configure({ backup: { recipients: [bob.recipient] } });
  expect(await node.run()).toBe("ok");
  expect(await node.restoreRows("db", bob.key)).toEqual(["1"]);
  await expect(node.openAll(operator.key)).rejects.toMatchObject({ error: { code: "backup-key" } });
});

test("follows no symbolic link, and copies the other directories when some are refused", async () => {
  const node = createVolumeNode();
  const { root } = node;
  const odd = `${root}/a, "b" 100%+*`;
  for (const path of [`${root}/keys/pki`, odd, `${root}/parent`, `${root}/disk`]) {
    mkdirSync(path, { recursive: true });
    writeFileSync(`${path}/rows`, "1");
  }
  for (const link of [`${root}/link`, `${root}/via`, `${odd}/link`]) symlinkSync(`${root}/keys`, link);
  const directories = [odd, ...["disk", "link", "parent", "typo", "via/pki"].map((name) => `${root}/${name}`)];
  const disks = [
    { name: "a", device: "/dev/disk/by-id/a", mountPoint: `${root}/disk` },
    { name: "b", device: "/dev/disk/by-id/b", mountPoint: `${root}/parent/disk` },
  ];
  node.configure({ volumes: { directories }, document: { disks } });
  expect(await node.run()).toContain("4 more failed");
  expect((await node.status()).volumes.map(({ good, problem }) => good?.sizeBytes ?? problem)).toEqual([
    1,
    ...["is not mounted", "follow no links", "is a mount point", "directory not found", "follow no links"].map((text) =>
      expect.stringContaining(text),
    ),
  ]);
  expect(await node.restoreRows(odd)).toEqual(["1"]);
});

test("leaves out the claims and files that the document excludes, and applies a claim's own settings", async () => {
  const overrides = [{ name: "shop/d*", consistency: "paused", excludeFiles: ["/log", "[x]"] }];
  const node = createVolumeNode({ volumes: { exclude: ["*/cache"], excludeFiles: ["*.tmp", "volumes"], overrides } });
  for (const claim of ["db", "photos", "cache"]) {
    mkdirSync(`${node.pathOf(claim)}/sub`, { recursive: true });
    for (const file of ["x", "[x]", "a.tmp", "log", "sub/b.tmp", "sub/log"]) node.write(claim, "1", file);
  }
  expect(await node.run()).toBe("ok");
  const listFiles = async (claim: string) =>
    (await node.restoreAll(claim)).flatMap((cwd) => [...new Bun.Glob("**").scanSync({ cwd })].toSorted());
  expect(await listFiles("db")).toEqual(["sub/log", "x"]);
  expect(await listFiles("photos")).toEqual(["[x]", "log", "sub/log", "x"]);
  expect(await listFiles("cache")).toEqual([]);
  expect((await node.status()).volumes).toMatchObject([
    { name: "shop/cache", isExcluded: true },
    { name: "shop/db", good: { consistency: "paused" } },
    { name: "shop/photos", good: { consistency: "live" } },
  ]);
});
