import { expect, test } from "bun:test";
import { type DocumentChange, planClusterFileEdits } from "./edits.ts";

const MACHINES = new Map([
  ["c1", "10.9.0.11"],
  ["w1", "10.9.0.21"],
]);
const plan = (before: DocumentChange["before"], after: DocumentChange["after"]) =>
  planClusterFileEdits([{ name: "w1", before, after }], MACHINES);
const forWorker = (document: object) => ({ blocks: [{ machines: [{ name: "w1", document }] }], removals: [] });
const meshWith = (peer: object) => ({
  wireguard: [{ name: "wg0", peers: [{ publicKey: "A", endpoint: "a:1", allowedIPs: ["10.9.0.11/32"], ...peer }] }],
});

test("lists only the new entries of storage, without their passphrases", () => {
  const [old, added] = ["old", "new"].map((name) => ({ name, device: { serial: name } }));
  const volume = { name: "v", passphrase: "hunter2" };
  expect(plan({ disks: [old] }, { disks: [old, added], luks: [volume] })).toEqual(
    forWorker({ disks: [added], luks: [{ name: "v", passphrase: "<secret:luks[v].passphrase>" }] }),
  );
});

test("names a removed entry, also if it was the last one", () => {
  const removals = [{ field: "addons[db]", machines: ["w1"] }];
  expect(plan({ addons: [{ name: "db" }, { name: "lb" }] }, { addons: [{ name: "lb" }] })).toEqual({
    blocks: [],
    removals,
  });
  expect(plan({ addons: [{ name: "db" }] }, {})).toEqual({ blocks: [], removals });
});

test("a new key of a mesh peer needs no edit, but its new endpoint does", () => {
  expect(plan(meshWith({}), meshWith({ publicKey: "B" }))).toEqual({ blocks: [], removals: [] });
  expect(plan(meshWith({}), meshWith({ endpoint: "b:1" }))).toEqual(
    forWorker({ wireguard: [{ name: "wg0", peers: [{ publicKey: "A", endpoint: "b:1" }] }] }),
  );
});
