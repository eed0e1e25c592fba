// budget: 600 s
// needs: root, restic, unshare
import { afterAll, expect, test } from "bun:test";
import { execFileSync } from "node:child_process";
import { chmodSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from "node:fs";
import { fail } from "../../lib/core/app-error.ts";
import { ok } from "../../lib/core/result.ts";
import type { ResticRepository } from "../../restic/model.ts";
import { until } from "../../sandbox/until.ts";
import { beginOperation } from "../../state/runner.ts";
import { resticProgram } from "../runner/needs.ts";
import { seededBytes, testSeed } from "../support/seed.ts";
import { createVolumeNode, execReal, removeTemporaryDisks, resticCommandOf } from "./node.ts";

const MIB = 1024 * 1024;

afterAll(removeTemporaryDisks);

async function createNodeWithCopy(volumes: object = {}) {
  const node = createVolumeNode({ volumes });
  node.write("db", "0");
  node.write("db", seededBytes(MIB), "filler");
  expect(await node.run()).toBe("ok");
  return { ...node, repository: (await node.status()).repository ?? "" };
}

/** Runs a backup that holds a lock and waits for input, and kills it. */
async function leaveLock(repository: ResticRepository | undefined, hostname?: string): Promise<void> {
  const { location = "", password } = repository ?? {};
  const wrapper = hostname ? ["unshare", "--uts", "sh", "-c", `hostname ${hostname} && exec "$@"`, "sh"] : [];
  const child = Bun.spawn([...wrapper, resticProgram, "--no-cache", `--repo=${location}`, "backup", "--stdin"], {
    env: { PATH: process.env["PATH"], RESTIC_PASSWORD: password?.reveal() },
    stdin: "pipe",
    stdout: "ignore",
  });
  const isLocked = async (): Promise<boolean> => readdirSync(`${location}/locks`).some(({ length }) => length === 64);
  await until("restic holds a lock", isLocked, { everyMs: 20 }).finally(() => child.kill("SIGKILL"));
  await child.exited;
}

test("a backup that is killed at seeded points keeps a good copy, and finishes when it runs again", async () => {
  testSeed();
  const node = await createNodeWithCopy({ consistency: "paused", keep: 1, maxPauseSeconds: 600 });
  const points = [
    ["backup", 1],
    ["backup", 2],
    ["tag", 1],
    ["forget", 1],
  ] as const;
  for (const [round, [command, occurrence]] of points.entries()) {
    const [before, after] = [String(round), String(round + 1)];
    node.write("db", after);
    node.write("db", seededBytes(8 * MIB), "filler");
    let seen = 0;
    node.hooks.restic = (request) => {
      if (resticCommandOf(request) !== command || ++seen < occurrence) return undefined;
      // restic waits 200 ms after it has taken its lock. The exception ends the run, as if its process had died too.
      const signal = AbortSignal.timeout(200 + (seededBytes(1).readUint8() % 150));
      return execReal({ ...request, signal }).then(() => Promise.reject(new Error("killed")));
    };
    await expect(node.run()).rejects.toThrow("killed");
    node.hooks.restic = undefined;
    const allowed = { backup: [before], tag: [before, after], forget: [after] }[command];
    expect((await node.restoreRows("db"))[0]).toBeOneOf(allowed);
    expect((await node.status()).unfinishedSince).toBeString();
    expect(await node.run()).toBe("ok");
    expect((await node.status()).unfinishedSince).toBeUndefined();
    expect(await node.restoreRows("db")).toEqual([after]);
  }
  expect(await node.run("check")).toBe("ok");
}, 400_000);

test("starts over after an init that was killed between its key and its config", async () => {
  const node = createVolumeNode();
  node.write("db", "1");
  let abandoned = "";
  node.hooks.restic = ({ argv }) => {
    abandoned = argv[1]?.replace("--repo=", "") ?? "";
    mkdirSync(`${abandoned}/keys`, { recursive: true });
    writeFileSync(`${abandoned}/keys/${"0".repeat(64)}`, "{}");
    throw new Error("killed");
  };
  await expect(node.run()).rejects.toThrow("killed");
  node.hooks.restic = undefined;
  expect(await node.run()).toBe("ok");
  expect((await node.status()).repository).not.toBe(abandoned);
  expect(await node.restoreRows("db")).toEqual(["1"]);
});

test("removes its own stale lock and an empty one at once, and another machine's only when it has expired", async () => {
  const node = await createNodeWithCopy({ keep: 9 });
  const [repository] = await node.openAll();
  await leaveLock(repository);
  writeFileSync(`${node.repository}/locks/${"ab".repeat(32)}`, "");
  expect(await node.run()).toBe("ok");
  await leaveLock(repository, "laptop");
  expect(await node.run()).toContain("locked by restic on laptop");
  node.host.clock = { ...node.host.clock, nowMs: () => Date.now() + 31 * 60_000 };
  expect(await node.run()).toBe("ok");
});

test("a snapshot does not count if a file was unreadable, or if the pause cannot be confirmed", async () => {
  const node = await createNodeWithCopy({ keep: 1 });
  node.write("db", "1");
  chmodSync(`${node.pathOf("db")}/rows`, 0);
  const dropped = "-dac_override,-dac_read_search";
  const unprivileged = ["setpriv", `--bounding-set=${dropped}`, `--inh-caps=${dropped}`];
  node.hooks.restic = (request) => execReal({ ...request, argv: [...unprivileged, ...request.argv] });
  expect(await node.run()).toMatch(/^shop\/db: the copy is incomplete: failed to read .*\/rows/);

  node.configure({ volumes: { keep: 1, consistency: "paused", maxPauseSeconds: 600 } });
  const files = { ...node.host.files };
  const hideContainers = (): void => {
    node.host.files.list = async (path) => (path.startsWith("/run/") ? fail("EIO", "no containers") : files.list(path));
  };
  const { clock } = node.host;
  node.host.clock = { ...clock, sleep: (ms, signal) => clock.sleep(Math.min(ms, 50), signal) };
  node.hooks.restic = (request) => {
    node.host.files.list = (path) => files.list(path);
    return request.argv.some((word) => word.startsWith("--parent"))
      ? execReal(request).finally(hideContainers)
      : undefined;
  };
  expect(await node.run()).toContain("no containers");
  expect(await node.restoreRows("db")).toEqual(["0"]);
});

test("a full destination gives a clear error and keeps the earlier copy", async () => {
  const node = await createNodeWithCopy({ keep: 1 });
  const resize = (size: string): unknown => execFileSync("mount", ["-o", `remount,size=${size}`, node.disk]);
  node.write("db", "1");
  resize("20m");
  writeFileSync(`${node.disk}/other`, Buffer.alloc(18 * MIB));
  expect(await node.run()).toMatch(/no space is left in .*, where 2.* must stay free; free some space/);

  // The disk now fills up between two measurements, so that restic itself runs out of space.
  node.host.large.statFilesystem = async () => ok({ sizeBytes: 1, availableBytes: 1, inodes: 1, freeInodes: 1 });
  node.write("db", seededBytes(4 * MIB), "filler");
  expect(await node.run()).toMatch(/no space is left \(restic backup: .*free some space/);
  expect((await node.status()).problem).toContain("no space is left");
  expect(await node.restoreRows("db")).toEqual(["0"]);
  rmSync(`${node.disk}/other`);
  expect([await node.run(), await node.run("check")]).toEqual(["ok", "ok"]);
  expect(await node.restoreRows("db")).toEqual(["1"]);
});

test("a backup needs no space on the node's own disk", async () => {
  const node = await createNodeWithCopy({ keep: 1 });
  node.write("db", "1");
  node.write("db", seededBytes(MIB), "filler");
  execFileSync("mount", ["-o", "remount,size=4m", node.root]);
  expect(() => writeFileSync(`${node.root}/other`, Buffer.alloc(4 * MIB))).toThrow("ENOSPC");
  expect(await node.run()).toBe("ok");
  execFileSync("mount", ["-o", "remount,size=200m", node.root]);
  expect(await node.restoreRows("db")).toEqual(["1"]);
});

test("prunes nothing if restic reports success without deleting an expired snapshot", async () => {
  const node = await createNodeWithCopy({ keep: 1 });
  node.write("db", "1");
  const commands: unknown[] = [];
  node.hooks.restic = (request) => {
    commands.push(resticCommandOf(request), ...request.argv.filter((word) => word === "--prune"));
    return resticCommandOf(request) === "forget" ? execReal({ argv: ["true"] }) : undefined;
  };
  expect(await node.run()).toContain("restic failed to delete snapshot");
  expect(commands.join()).not.toContain("prune");
  expect(await node.restoreRows("db")).toEqual(["1", "0"]);
});

test("a wrong password or a missing config file is reported, and the repository is left alone", async () => {
  const node = await createNodeWithCopy();
  node.hooks.restic = (request) => execReal({ ...request, stdin: "wrong" });
  expect(await node.run()).toContain("the password does not open the repository");
  node.hooks.restic = undefined;
  renameSync(`${node.repository}/config`, `${node.disk}/config`);
  expect(await node.run()).toContain("its config file is missing");
  renameSync(`${node.disk}/config`, `${node.repository}/config`);
  expect(await node.restoreRows("db")).toEqual(["0"]);
  rmSync(`${node.repository}/snapshots`, { recursive: true });
  expect(await node.run("check")).toContain("the last good copy of shop/db is missing");
});

test("a check finds a flipped bit, after which nothing is pruned until the repository is replaced", async () => {
  const node = await createNodeWithCopy({ keep: 1 });
  const packs = [...new Bun.Glob("data/*/*").scanSync({ cwd: node.repository, absolute: true })];
  const [pack = ""] = packs.toSorted((a, b) => statSync(b).size - statSync(a).size);
  writeFileSync(
    pack,
    readFileSync(pack).map((byte, at) => (at === 1000 ? byte ^ 1 : byte)),
  );
  expect(await node.run("check")).toMatch(/^the repository is damaged .*#a-damaged-repository$/);
  expect(await node.run()).toStartWith("the new copies may be unusable");
  expect(readdirSync(`${node.repository}/snapshots`)).toHaveLength(2);
  expect((await node.status()).problem).toStartWith("the repository is damaged");

  renameSync(node.repository, `${node.disk}/damaged`);
  rmSync(`${node.root}/work`, { recursive: true });
  expect(await node.run()).toBe("ok");
  expect((await node.status()).problem).toBeUndefined();
  expect(await node.restoreRows("db")).toEqual(["0"]);
});

test("a shutdown can start during a copy that hangs, and ends it", async () => {
  const node = createVolumeNode();
  node.write("db", "1");
  node.hooks.restic = (request) => {
    if (resticCommandOf(request) !== "backup") return undefined;
    expect(beginOperation({ ...node, version: "1" }, "shutdown", { kind: "document" }).ok).toBe(true);
    return execReal({ ...request, argv: ["sleep", "600"] });
  };
  expect(await node.run()).toBe("the node's shutdown takes precedence");
  expect((await node.status()).lastBackup).toBeUndefined();
});
