import { expect, test } from "bun:test";
import { createFakeResticNode, FAKE_VOLUME } from "../../test/support/fake-restic.ts";
import { MISSING_VOLUMES_PATH } from "../volumes/missing.ts";

const LEFTOVER = "/var/lib/volumes/pvc-9_shop_db";

async function createNode() {
  const node = await createFakeResticNode();
  const restore = async (body: object = {}, query = "?dryRun=true") => {
    const json = { target: FAKE_VOLUME, passwords: node.passwords(), ...body };
    return (await node.api.call("POST", `/v1/volume-restore${query}`, { json })).json;
  };
  return { ...node, restore };
}

test("replaces existing data only if the request confirms that", async () => {
  const node = await createNode();
  await node.backUp();
  expect(await node.restore({}, "")).toMatchObject({ reason: "volume-exists" });
  expect(node.state.operations.list()).toEqual([]);
});

test("takes another cluster's copy only by its ID, and says whose it is", async () => {
  const node = await createNode();
  const snapshot = node.addCopy("a", ["cluster=other"]);
  expect(await node.restore()).toMatchObject({ reason: "no-backup" });
  expect(await node.restore({ snapshot })).toMatchObject({ warnings: [expect.stringContaining("ANOTHER CLUSTER")] });
});

test("asks for another cluster's password only for an ID that this cluster does not have", async () => {
  const node = await createNode();
  await node.backUp();
  const passwords = node.passwords();
  const snapshot = node.addCopy("a", ["cluster=other", "sequence=9"], { sequence: 9, clusterId: "other" });
  expect(await node.restore({ passwords })).toMatchObject({ locked: [], items: [{ action: "overwrite" }] });
  expect(await node.restore({ passwords, snapshot })).toMatchObject({ locked: [{ otherCluster: "other" }] });
});

test("prefers the volume's own copy to a leftover volume's and to a rehearsal's", async () => {
  const node = await createNode();
  node.host.put(`${LEFTOVER}/rows`, "old");
  await node.backUp();
  const id = node.listSnapshots().find(({ paths }) => paths[0] === FAKE_VOLUME)?.id;
  node.addCopy("a", ["sequence=8"], { sequence: 9 });
  node.addCopy("a", ["sequence=9"], { sequence: 9 }, LEFTOVER);
  expect(await node.restore()).toMatchObject({
    items: [{ snapshot: { id } }],
    warnings: [expect.stringContaining("has a newer copy")],
  });
});

test("a repository that the key does not open blocks a restore only if it may hold a newer copy", async () => {
  const node = await createNode();
  const id = node.addCopy("a", ["sequence=5"], { sequence: 5 });
  const restore = (sequence: number) => {
    node.addCopy("b", [], { sequence });
    return node.restore({ passwords: { ...node.passwords(), "n1-bbbbbbbbbbbb": "" } });
  };
  expect(await restore(4)).toMatchObject({ items: [{ snapshot: { id } }] });
  expect(JSON.stringify(await restore(6))).toContain("does not decrypt");
});

test("restores a copy into another claim", async () => {
  const node = await createNode();
  node.host.put("/var/lib/volumes/pvc-2_test_copy/rows", "");
  expect(await node.restore({ target: "test/copy", snapshot: node.addCopy("a", []) })).toMatchObject({
    items: [{ name: "test/copy", action: "overwrite", snapshot: { name: "shop/db" } }],
    warnings: ["the copy is of shop/db"],
  });
});

const LOST = { name: "shop/orders", path: "/var/lib/volumes/pvc-2_shop_orders" };

test("finds a claim whose directory is missing by its name", async () => {
  const node = await createNode();
  node.host.put(MISSING_VOLUMES_PATH, JSON.stringify([LOST]));
  expect(await node.restore({ target: LOST.name, empty: true })).toMatchObject({ items: [LOST] });
});

test("does not take an earlier claim's directory for the one that is missing", async () => {
  const node = await createNode();
  node.host.put(MISSING_VOLUMES_PATH, JSON.stringify([LOST]));
  node.host.put("/var/lib/volumes/pvc-9_shop_orders/rows", "1");
  const response = await node.restore({ target: LOST.name, snapshot: node.addCopy("a", []) });
  expect(JSON.stringify(response)).toContain("shop/orders has several volumes");
});
