import { expect, test } from "bun:test";
import { parseDocument } from "../../config/load.ts";
import type { Host } from "../../lib/core/ports.ts";
import { installFakeFileTools } from "../../test/support/fake-restic.ts";
import { GIB, createSpaceTestNode } from "../../test/support/space-fixture.ts";
import { HOUR_MS, listDeletedVolumes } from "../volumes/deleted.ts";
import { createDeletedVolumeWatcher } from "./deleted-watch.ts";

const DELETED = "/var/lib/volumes/.corium-deleted";

function createNode() {
  const node = createSpaceTestNode({ text: "role: single\nvolumes: {}\n" });
  const { fake, disk } = node;
  const [sizes, site] = [new Map<string, number>(), { clockErrorMs: 0, document: node.document() }];
  installFakeFileTools(fake);
  fake.programs.set("find", () => "");
  fake.programs.set("du", ({ argv }) => `${sizes.get(argv.at(-1) ?? "")}\t.\n`);
  fake.programs.set("rm", async ({ argv }) => {
    const path = argv.at(-1) ?? "";
    for (const [kept, bytes] of sizes) if (path === kept.replace(/[^/]+$/, "erasing")) disk.availableBytes += bytes;
    await fake.files.remove(path, { recursive: true });
    return "";
  });
  const host: Host = { ...node.host, clock: { ...fake.clock, nowMs: () => fake.clock.nowMs() + site.clockErrorMs } };
  const start = () => createDeletedVolumeWatcher({ ...node, host, document: () => site.document, emit() {} });
  let watcher = start();
  return Object.assign(site, {
    node,
    deleteClaim(id: string, claim: string, sizeBytes = GIB): void {
      fake.put(`${DELETED}/${id}/pvc-${id}_shop_${claim}/rows`, "1");
      sizes.set(`${DELETED}/${id}/pvc-${id}_shop_${claim}`, sizeBytes);
    },
    restart: (): void => void (watcher = start()),
    /** Returns the claims whose data is kept afterward. */
    async run(hours = 0): Promise<readonly string[]> {
      await watcher.round();
      for (let hour = 0; hour < hours; hour += 1) await fake.clock.sleep(HOUR_MS).then(watcher.round);
      return (await listDeletedVolumes(node, site.document)).map(({ name }) => name);
    },
    listEvents: () => node.state.events.last().map(({ message }) => message),
  });
}

test("erases the data after seven days of running, whatever the clock says, and counts across a restart", async () => {
  const site = createNode();
  site.deleteClaim("aaaaaaaa", "db");
  await site.run(24);
  site.clockErrorMs = 365 * 24 * HOUR_MS;
  site.restart();
  expect(await site.run(6 * 24 - 1)).toEqual(["shop/db"]);
  expect(site.listEvents()).toEqual([expect.stringMatching(/shop\/db.* 7 more days.*--snapshot aaaaaaaa/)]);
  expect(await site.run(1)).toEqual([]);
  expect(site.node.fake.paths(DELETED)).toEqual([]);
  expect(site.listEvents().join()).toMatch(/erased the data of volume claim shop\/db.*after seven days/);
});

test("a damaged record starts the seven days again", async () => {
  const site = createNode();
  site.deleteClaim("aaaaaaaa", "db");
  await site.run(6 * 24);
  site.node.fake.put(`${DELETED}/aaaaaaaa/record.json`, "{");
  expect(await site.run(3 * 24)).toEqual(["shop/db"]);
});

test("for lack of space, erases the oldest data, and no more than is needed", async () => {
  const site = createNode();
  site.deleteClaim("bbbbbbbb", "old", 5 * GIB);
  await site.run(1);
  site.deleteClaim("aaaaaaaa", "new", 5 * GIB);
  site.node.disk.availableBytes = 16 * GIB;
  expect(await site.run()).toEqual(["shop/new"]);
  expect(site.listEvents().join()).toMatch(/shop\/old, [^;]* early, because \/var is low on space/);
});

test("keeps data that would not end a warning, until pods would be evicted", async () => {
  const site = createNode();
  site.deleteClaim("aaaaaaaa", "db");
  site.node.disk.availableBytes = 16 * GIB;
  expect(await site.run()).toEqual(["shop/db"]);
  site.node.disk.availableBytes = 14 * GIB;
  expect(await site.run()).toEqual([]);
});

test("finishes an interrupted erasure, whose rest is not offered", async () => {
  const site = createNode();
  site.node.fake.put(`${DELETED}/aaaaaaaa/erasing/rows`, "1");
  expect(await listDeletedVolumes(site.node, site.document)).toEqual([]);
  await site.run();
  expect(site.node.fake.paths(DELETED)).toEqual([]);
});

test("still keeps and erases the data after volumes.path has changed", async () => {
  const site = createNode();
  await site.run();
  site.deleteClaim("aaaaaaaa", "db");
  site.document = parseDocument("role: single\nvolumes: { path: /srv/v }\n", { nowMs: 0 }).document ?? site.document;
  expect(await site.run(24)).toEqual(["shop/db"]);
  await site.run(6 * 24);
  expect(site.node.fake.paths(DELETED)).toEqual([]);
});

test("disk delete erases one deleted claim but no part of one, and disk free erases the rest", async () => {
  const site = createNode();
  const { space } = site.node;
  site.deleteClaim("aaaaaaaa", "db");
  site.deleteClaim("bbbbbbbb", "cache");
  const path = `${DELETED}/aaaaaaaa/pvc-aaaaaaaa_shop_db`;
  expect(await space.deleteData(`${path}/rows`, false)).toMatchObject({ error: { code: "in-use" } });
  const removed = [{ name: expect.stringContaining("volume claim shop/db"), sizeBytes: GIB }];
  expect(await space.deleteData(path, true)).toMatchObject({ value: { removed } });
  expect(JSON.stringify(await space.free(true))).toMatch(/shop\/db.*shop\/cache/);
  expect(await site.run()).toEqual(["shop/db", "shop/cache"]);
  await space.deleteData(path, false);
  expect(await site.run()).toEqual(["shop/cache"]);
  await space.free(false);
  expect(site.node.fake.paths(DELETED)).toEqual([]);
});
